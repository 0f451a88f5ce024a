//! Implements `quorate audit list --follow`.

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

/// The delay before reconnecting to a node whose watch has ended.
const PAUSE: Duration = Duration::from_secs(1);

/// Prints the existing audit records and then each new record, until standard output is closed.
pub(super) async fn follow(
    client: &Client,
    arguments: &AuditListArguments,
    output: Output,
) -> Result<(), Failure> {
    let (nodes, tenant) = (client.list_nodes().await?.nodes, arguments.tenant.as_deref());
    // Start the watches before listing, so that no record is lost between the list and the stream.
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
            // Every node reports every change, so skip duplicates.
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

/// Returns the position of a change in the catalog's log.
fn place(record: &AuditRecord) -> (u64, u32) {
    (record.index, record.ordinal)
}

/// An audit watch on one node, which reconnects whenever the node ends it.
struct Followed {
    client: Client,
    node: Node,
    tenant: Option<String>,
    watch: Option<AuditWatch>,
    /// The last change received, after which a new watch resumes.
    known: Option<AuditRecord>,
}

impl Followed {
    async fn tell(mut self) -> Option<(Result<(u64, Audited), Failure>, Self)> {
        let told = self.next().await;
        Some((told, self))
    }

    /// Returns the node's ID and its next audit event.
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

/// Returns whether the error is an authentication or authorization failure, which a retry cannot fix.
fn is_refused(error: &ClientError) -> bool {
    [reason::TOKEN_INVALID, reason::TOKEN_MISSING, reason::PERMISSION_DENIED].contains(&error.reason.as_str())
}
