use crate::{cli::output::Report, cli::payload::Payload};
use quorate_client::Event;
use serde::Serialize;

/// One line of `watch`. As JSON, the field `type` says which.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum EventReport {
    /// The plugin emitted something.
    Event {
        /// In a sharded group, the ID of the range whose log has the command.
        #[serde(skip_serializing_if = "Option::is_none")]
        range: Option<u64>,
        /// The index of the command's entry.
        index: u64,
        /// The command's place in the entry.
        ordinal: u32,
        /// The time that the leader stamped it with.
        time_ms: u64,
        /// The topic.
        topic: String,
        /// The plugin's bytes.
        payload: Payload,
        /// For `--after` and `consumer ack`. Nodes before release 0.3.0 send none.
        #[serde(skip_serializing_if = "String::is_empty")]
        cursor: String,
        /// The same in every delivery. Nodes before release 0.4.0 send none.
        #[serde(skip_serializing_if = "String::is_empty")]
        id: String,
        /// The routing key of the command, if it is known.
        #[serde(skip_serializing_if = "Option::is_none")]
        key: Option<Payload>,
    },
    /// This watcher was too slow.
    Missed {
        /// How many events it missed; 0: nobody knows.
        count: u64,
    },
}

impl From<Event> for EventReport {
    fn from(event: Event) -> Self {
        let position = event.position.unwrap_or_default();
        Self::Event {
            range: event.range,
            index: position.index,
            ordinal: position.ordinal,
            time_ms: position.time_ms,
            topic: event.topic,
            payload: Payload(event.payload),
            cursor: event.cursor,
            id: event.id,
            key: event.key.map(Payload),
        }
    }
}

impl Report for EventReport {
    fn human(&self) -> String {
        match self {
            Self::Event { range, index, ordinal, topic, payload, .. } => {
                // A topic is the plugin's text as well, and may not move the cursor.
                let topic = Payload(topic.clone().into());
                let range = range.map(|range| format!("{range}:")).unwrap_or_default();
                format!("{range}{index}.{ordinal} {topic}: {payload}")
            }
            Self::Missed { count: 0 } => "missed an unknown number of events".to_owned(),
            Self::Missed { count } => format!("missed {count} events: this watcher was too slow"),
        }
    }
}
