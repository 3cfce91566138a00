//! The foreign keys by which a deleted row has deleted or changed other rows.

use rusqlite::{Connection, Result};

use super::lineage::Lineage;
use crate::tables::import::shape::{self, Link, Shape, position};
use crate::tables::sql::quoted;

pub(super) struct Cascade {
    pub(super) child: Shape,
    pub(super) link: Link,
    /// Its columns, each with the collation of the parent. `None` if a later migration has left no way to follow it.
    pub(super) columns: Option<Vec<String>>,
}

fn acts(link: &Link) -> bool {
    ["CASCADE", "SET NULL", "SET DEFAULT"].contains(&&*link.on_delete)
}

fn has_all(shape: &Shape, columns: &[String]) -> bool {
    let all = [shape.column_names(), shape.computed.clone()].concat();
    columns.iter().all(|it| position(&all, it).is_some())
}

/// The row can have been deleted before the migrations or after them, so the cascades of both schemas count.
pub(super) fn all(past: &Connection, lineage: &Lineage) -> Result<Vec<Cascade>> {
    let mut cascades = Vec::new();
    for name in shape::names(past)? {
        let Some(child) = Shape::of(past, &name)? else { continue };
        let mut links = child.links(past)?;
        // A migration has made these rows from other rows, perhaps from columns of their parent.
        for link in links.iter_mut().filter(|it| lineage.is_new(&name) && !acts(it)) {
            "CASCADE".clone_into(&mut link.on_delete);
        }
        let mut former = lineage.former_links(&name);
        former.retain(|old| {
            !links.iter().any(|it| {
                it.parent.eq_ignore_ascii_case(&old.parent)
                    && it.on_delete == old.on_delete
                    && (it.from == old.from || !has_all(&child, &old.from))
            })
        });
        let present = links.into_iter().map(|it| (it, false));
        for (link, is_former) in present.chain(former.into_iter().map(|it| (it, true))) {
            let Some(parent) = Shape::of(past, &link.parent)?.filter(|_| acts(&link)) else {
                continue;
            };
            let column = |(from, to): (&String, &String)| {
                Ok(format!("{} COLLATE {}", quoted(from), parent.collation(past, to)?))
            };
            let columns = link.from.iter().zip(&link.to).map(column).collect::<Result<_>>()?;
            let is_lost =
                !has_all(&child, &link.from) || is_former && link.on_delete == "SET DEFAULT";
            cascades.push(Cascade {
                child: child.clone(),
                link,
                columns: (!is_lost).then_some(columns),
            });
        }
    }
    Ok(cascades)
}

/// Returns the generated columns of a table that are a part of a foreign key, on either side.
pub(super) fn generated_keys(past: &Connection, table: &Shape) -> Result<Vec<String>> {
    if table.computed.is_empty() {
        return Ok(Vec::new());
    }
    let mut keys: Vec<_> = table.links(past)?.into_iter().flat_map(|it| it.from).collect();
    for name in shape::names(past)? {
        let links = Shape::of(past, &name)?.map(|it| it.links(past)).transpose()?;
        let links = links.into_iter().flatten();
        keys.extend(
            links.filter(|it| it.parent.eq_ignore_ascii_case(&table.name)).flat_map(|it| it.to),
        );
    }
    Ok(table.computed.iter().filter(|it| position(&keys, it).is_some()).cloned().collect())
}
