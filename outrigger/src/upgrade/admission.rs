//! The checks of an upgrade that an operator has asked for, in their order.

use anyhow::Result;

use super::comparison::Terms;
use super::nodes::Change;
use super::objection::Objection;
use super::{commits, dry_run};
use crate::supervisor::control::Description;

/// Only `--force` passes an objection.
pub(super) async fn raise_or_pass(
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<()> {
    check_migrations(cluster, change, terms).await?;
    let tried = Box::pin(dry_run::show(cluster, change, terms)).await;
    settle(tried, cluster, change, terms).await
}

/// The one check that an upgrade without a dry run gets, too.
pub(super) async fn check_migrations(
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<()> {
    settle(commits::check_migrations(cluster, change).await, cluster, change, terms).await
}

async fn settle(
    outcome: Result<(), Objection>,
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<()> {
    match outcome {
        Ok(()) => Ok(()),
        Err(objection) if terms.is_forced => objection.overrule(cluster, change).await,
        Err(objection) => Err(objection.into_error(change.old)),
    }
}
