//! `quorate audit list --follow`

use super::{AuditListArguments, AuditRow, look};
use crate::cli::{
    failure::Failure,
    output::{Output, note, reader_gone},
    server,
};
use futures::{
    StreamExt,
    future::join_all,
    stream::{self, select_all},
};
use quorate_client::{AuditRecord, AuditWatch, Audited, Client, ClientError, Node, reason};
use std::{pin::pin, time::Duration};

/// The pause before a node is asked again that tells nothing any more.
const PAUSE: Duration = Duration::from_secs(1);

/// Prints what was changed and refused, and goes on with what is, until nobody reads it any more.
pub(super) async fn follow(
    client: &Client,
    arguments: &AuditListArguments,
    output: Output,
) -> Result<(), Failure> {
    let (nodes, tenant) = (client.list_nodes().await?.nodes, arguments.tenant.as_deref());
    // Before anything is listed, so that nothing is between the list and what follows.
    let watches = nodes.iter().map(|node| async move {
        server::answer(node, client.watch_audit_at(&node.address, tenant, None)).await.ok()
    });
    let watches = join_all(watches).await;
    let (list, known) = look(client, arguments).await?;
    list.records.iter().try_for_each(|row| output.print(row))?;
    list.unanswered.iter().for_each(|silent| note(&silent.to_string()));

    let mut seen = known.as_ref().map(place);
    let followed = nodes.into_iter().zip(watches).map(|(node, watch)| {
        let (client, tenant, known) = (client.clone(), arguments.tenant.clone(), known.clone());
        Followed { client, node, tenant, watch, known }
    });
    let mut told = select_all(followed.map(|followed| stream::unfold(followed, Followed::tell).boxed()));
    let mut gone = pin!(reader_gone());
    loop {
        let told = tokio::select! {
            told = told.next() => told,
            () = &mut gone => return Ok(()),
        };
        let Some(told) = told else { return Ok(()) };
        let (node, audited) = told?;
        match audited {
            // Each node tells of all changes.
            Audited::Changed(record) if Some(place(&record)) > seen => {
                seen = Some(place(&record));
                output.print(&AuditRow::from(record))?;
            }
            Audited::Changed(_) => {}
            Audited::Refused(refusal) => {
                let row = AuditRow::refused(refusal, node);
                if !list.records.contains(&row) {
                    output.print(&row)?;
                }
            }
            Audited::Missed(0) => {
                note(&format!("node {node} may have skipped changes that are no longer retained"));
            }
            Audited::Missed(count) => {
                note(&format!("missed {count} records from node {node}; see them with `quorate audit list`"));
            }
        }
    }
}

/// Where a change stands in the log of the catalog.
fn place(record: &AuditRecord) -> (u64, u32) {
    (record.index, record.ordinal)
}

/// A node that is asked again whenever it has ended the watch.
struct Followed {
    client: Client,
    node: Node,
    tenant: Option<String>,
    watch: Option<AuditWatch>,
    /// The last change that it has told.
    known: Option<AuditRecord>,
}

impl Followed {
    async fn tell(mut self) -> Option<(Result<(u64, Audited), Failure>, Self)> {
        let told = self.next().await;
        Some((told, self))
    }

    /// What it tells next, with its number.
    async fn next(&mut self) -> Result<(u64, Audited), Failure> {
        loop {
            let told = match &mut self.watch {
                Some(watch) => watch.next().await,
                None => {
                    tokio::time::sleep(PAUSE).await;
                    let (address, tenant) = (&self.node.address, self.tenant.as_deref());
                    match self.client.watch_audit_at(address, tenant, self.known.as_ref()).await {
                        Ok(watch) => {
                            self.watch = Some(watch);
                            continue;
                        }
                        Err(error) => Err(error),
                    }
                }
            };
            match told {
                Ok(audited) => {
                    if let Audited::Changed(record) = &audited {
                        self.known = Some(record.clone());
                    }
                    return Ok((self.node.id, audited));
                }
                Err(error) if is_refused(&error) => return Err(error.into()),
                Err(_) => self.watch = None,
            }
        }
    }
}

/// Whether it is of no use to ask again.
fn is_refused(error: &ClientError) -> bool {
    [reason::TOKEN_INVALID, reason::TOKEN_MISSING, reason::PERMISSION_DENIED].contains(&error.reason.as_str())
}
