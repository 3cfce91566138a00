//! The checks of an upgrade that an operator has asked for, in their order.

use std::io::{self, Write};

use anyhow::Result;
use protocol::machine::decisions::Until;
use protocol::machine::versions::Version;
use serde::{Deserialize, Serialize};

use super::comparison::{OnDifference, Terms};
use super::decisions::{self, Past};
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

/// Makes all checks. Only `--force` passes an objection, except that the operator can accept differences. Any other objection
/// lasts, so that no restart brings the version.
pub(super) async fn raise_or_pass(
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<Tried> {
    check(cluster, change, terms, true).await
}

/// The checks that an upgrade without a dry run gets, too.
pub(super) async fn check_without_dry_run(
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<()> {
    check(cluster, change, terms, false).await?.confirm().map(drop)
}

async fn check(
    cluster: &Description,
    change: &Change,
    terms: Terms,
    has_dry_run: bool,
) -> Result<Tried> {
    let Change { old, new, .. } = *change;
    if old == new {
        return Ok(Tried { old, new, needs_consent: false });
    }

    // Without `--force`, the first objection ends the checks.
    let past = Past::read(cluster, change).await?;
    let mut objections = Vec::from_iter(past.is_rolled_back.then_some(Objection::RolledBack));
    if terms.is_forced || objections.is_empty() {
        objections.extend(commits::check_migrations(cluster, change).await.err());
    }
    if has_dry_run && (terms.is_forced || objections.is_empty()) {
        objections.extend(Box::pin(dry_run::show(cluster, change, terms)).await.err());
    }

    // A dry run objects to differences last, so no other objection hides behind this one.
    let differs = matches!(objections[..], [Objection::Differs]);
    if let Some((reason, until)) = past.refusal(change) {
        let is_ended = match until {
            // The nodes' own checks meet a cause in the present data, but no old command.
            Until::Passes => has_dry_run || !past.has_refusal_by_commands(),
            Until::Accepted => {
                differs || has_dry_run && terms.on_difference == OnDifference::Accept
            }
            Until::Forced => false,
        };
        if !is_ended && (differs || objections.is_empty()) {
            objections.insert(0, Objection::Refused { reason: reason.to_owned(), until });
        }
    }

    if terms.is_forced && !objections.is_empty() {
        for objection in &objections {
            objection.overrule(cluster, change).await?;
        }
        decisions::force(cluster, change).await?;
    } else if let Some(objection) = objections.into_iter().next() {
        // Before the question, because a node can crash while the operator reads.
        if let Some(refusal) = objection.lasting() {
            past.refuse(cluster, change, refusal).await?;
        }
        if matches!(objection, Objection::Differs) && terms.on_difference == OnDifference::Ask {
            return Ok(Tried { old, new, needs_consent: true });
        }
        return Err(objection.into_error(old));
    }
    Ok(Tried { old, new, needs_consent: false })
}
