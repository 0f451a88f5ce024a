//! Tests of how batches are chosen, addressed and admitted. The simulator tests whole deliveries.

use super::*;
use crate::{placement::tests::cluster::Cluster, requests::delivery_obstacle};
use quorate_catalog::{AccessChange, Change, MessageGrant};
use quorate_replica::ports::{AppliedPoint, SentMessage};

/// The ID of `acme/g1`.
const RECEIVER: GroupId = GroupId(1);

/// Begins a batch with a floor and one message.
fn begin(deliveries: &mut Deliveries, sender: &str, destination: &str) -> Batch {
    let sent = SentMessage { destination: destination.into(), ..SentMessage::default() };
    let message = PendingMessage { sent, number: 1, is_dropped: false };
    let selection =
        Selection { target: Target::new(RECEIVER, destination), is_sharded: false, messages: vec![&message] };
    let facts =
        Facts { catalog: &CatalogState::default(), group: GroupId(2), applied: &AppliedPoint::joining() };
    deliveries.begin_batch(Duration::ZERO, &facts, &sender.parse().unwrap(), &selection)
}

#[test]
fn blocked_range_is_probed_with_the_first_message_of_each_key_in_turn() {
    let message = |(number, key): (u64, &'static str)| PendingMessage {
        sent: SentMessage { key: key.into(), ..SentMessage::default() },
        number,
        is_dropped: false,
    };
    let messages: Vec<_> = (1..).zip(["a", "a", "b", "b", "c"]).map(message).collect();
    let (ready, range): (Vec<_>, _) = (messages.iter().collect(), GroupId(1));
    let mut deliveries = Deliveries::default();
    let mut attempt = |receipt: Receipt| {
        let chosen = deliveries.ranges.entry(Target::new(range, "west")).or_default().limit(&ready);
        let batch =
            Batch { delivered: chosen.iter().copied().map(message_id).collect(), ..Batch::new(range) };
        let response = Response { receipts: vec![receipt; chosen.len()], ..Response::default() };
        deliveries.complete(Duration::ZERO, batch, response, &mut Answers::default());
        chosen.iter().map(|message| message.number).collect::<Vec<_>>()
    };
    for expected in [&[1, 2, 3, 4, 5][..], &[1, 3], &[1, 5]] {
        assert_eq!(attempt(Receipt::Blocked(Obstacle::QuotaFull)), expected);
    }
    for expected in [&[1, 3][..], &[1, 2, 3, 4], &[1, 2, 3, 4, 5]] {
        assert_eq!(attempt(quorate_replica::OutcomeKind::Reply.into()), expected);
    }
}

#[test]
fn destination_decides_the_senders_name_its_caller_and_the_cause() {
    for (sender, destination, name, caller, has_cause) in [
        ("acme/east", "g1", "east", "acme/group:east", true),
        ("acme/east", "acme/g1", "acme/east", "acme/group:east", true),
        ("shop/east", "acme/g1", "shop/east", "shop/group:shop/east", false),
    ] {
        let batch = begin(&mut Deliveries::default(), sender, destination);
        let [Command::Message(floor), Command::Message(delivery)] = &batch.commands[..] else {
            panic!("{batch:?}")
        };
        assert!(matches!(&floor.action, MessageAction::Floor(floor) if floor.sender == name));
        assert!(matches!(&delivery.action, MessageAction::Deliver(delivery) if delivery.sender == name));
        assert_eq!(delivery.caller.as_ref().unwrap().to_string(), caller);
        assert_eq!([floor.cause.is_some(), delivery.cause.is_some()], [has_cause; 2]);
    }
}

#[test]
fn two_spellings_of_a_receiver_progress_separately() {
    let mut deliveries = Deliveries::default();
    let expected = [("g1", Obstacle::Frozen), ("acme/g1", Obstacle::InboxFull)];
    let batches =
        expected.map(|(destination, obstacle)| (begin(&mut deliveries, "acme/east", destination), obstacle));
    for (batch, obstacle) in batches {
        let response =
            Response { receipts: vec![Receipt::Done, Receipt::Blocked(obstacle)], ..Response::default() };
        deliveries.complete(Duration::ZERO, batch, response, &mut Answers::default());
    }
    assert_eq!(deliveries.obstacles(), BTreeMap::from(expected));
}

#[test]
fn both_ends_check_the_grant_before_they_reveal_anything() {
    use Obstacle::{NoSuchGroup, NotAllowed, Paused, Unavailable};
    let (mut cluster, sender) = (Cluster::new(3, &[[1, 2, 3]]), "shop/east".parse().unwrap());
    let commands = begin(&mut Deliveries::default(), "shop/east", "acme/g1").commands;
    let grant = MessageGrant { sender: "shop/east".parse().unwrap(), receiver: "acme/*".parse().unwrap() };
    for (change, existing, missing) in [
        (AccessChange::CreateTenant { name: "acme".parse().unwrap() }, Some(NotAllowed), NotAllowed),
        (AccessChange::AllowMessages(grant.clone()), None, NoSuchGroup),
        (
            AccessChange::PauseGroup { name: "acme/g1".parse().unwrap(), paused: true },
            Some(Paused),
            NoSuchGroup,
        ),
        (AccessChange::DisallowMessages(grant), Some(NotAllowed), NotAllowed),
    ] {
        cluster.apply(Change::Access(change));
        let obstacle = |destination| resolve(&cluster.catalog, &sender, destination).err();
        assert_eq!(
            ["acme/g1", "acme/none", "none/g1"].map(obstacle),
            [existing, Some(missing), Some(NotAllowed)]
        );
        assert_eq!(delivery_obstacle(&cluster.catalog, RECEIVER, &commands), existing);
    }
    assert_eq!(delivery_obstacle(&CatalogState::default(), RECEIVER, &commands), Some(Unavailable));
    assert_eq!(
        resolve(&cluster.catalog, &"acme/east".parse().unwrap(), "endpoint:g1").err(),
        Some(NoSuchGroup)
    );
}
