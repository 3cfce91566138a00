//! The checks of an upgrade that an operator has asked for, in their order.

use std::io::{self, Write};

use anyhow::Result;
use protocol::machine::versions::Version;
use serde::{Deserialize, Serialize};

use super::comparison::{OnDifference, Terms};
use super::nodes::Change;
use super::objection::Objection;
use super::{commits, dry_run};
use crate::supervisor::control::Description;

/// A version to which the checks have no objection, except perhaps its differences.
///
/// `deploy` makes the checks on a host, but has its terminal on the operator's machine. So the question is a step of its own.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[must_use = "the operator may still have to accept its differences"]
pub(crate) struct Tried {
    old: Version,
    new: Version,
    needs_consent: bool,
}

impl Tried {
    /// Returns the new version, after the operator has accepted its differences, if that is needed.
    pub(crate) fn confirm(self) -> Result<Version> {
        if !self.needs_consent {
            return Ok(self.new);
        }

        let question = "The new version does other things than the running one, as shown above.
\
                        Do you mean all these differences? [y/N] ";
        let mut answer = String::new();
        io::stderr().write_all(question.as_bytes())?;
        io::stdin().read_line(&mut answer)?;

        let accepts = ["y", "yes"].contains(&&*answer.trim().to_lowercase());
        if accepts { Ok(self.new) } else { Err(Objection::Differs.into_error(self.old)) }
    }
}

/// Only `--force` passes an objection. The operator can also accept differences.
pub(super) async fn raise_or_pass(
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<Tried> {
    let Change { old, new, .. } = *change;
    if old == new {
        return Ok(Tried { old, new, needs_consent: false });
    }

    check_migrations(cluster, change, terms).await?;
    let outcome = Box::pin(dry_run::show(cluster, change, terms)).await;

    // A dry run objects to differences last, so no other objection hides behind this one.
    let asks = terms.on_difference == OnDifference::Ask && !terms.is_forced;
    let needs_consent = asks && matches!(outcome, Err(Objection::Differs));
    if !needs_consent {
        settle(outcome, cluster, change, terms).await?;
    }
    Ok(Tried { old, new, needs_consent })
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
