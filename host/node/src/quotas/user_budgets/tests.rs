//! Tests of users' budgets, with a simulated clock.

use super::*;
use crate::quotas::Limiter;
use quorate_types::{MachineKind, Rates};

const START: Duration = Duration::from_secs(100);

pub(crate) fn user(subject: &str) -> User {
    User {
        tenant: "acme".parse().unwrap(),
        issuer_id: 1,
        subject: subject.into(),
        expires_ms: 0,
        requests_per_second_max: USER_REQUESTS_PER_SECOND_DEFAULT,
        identity: Caller::user("acme", "login", subject, "{}"),
    }
}

/// Offers 20 requests a second for 100 seconds, and returns how many have run.
fn admitted(meter: &Arc<Meter>, user: &User, kind: RequestKind, (fuel, bytes): (u64, usize)) -> usize {
    let call = Call { fuel, ..Call::from_outcome(Outcome::Reply("".into())) };
    let run = |step| {
        let now = START + Duration::from_millis(50) * step;
        let mut request = UserRequest::open(meter.clone(), now, user, 0).unwrap();
        request.try_start(now, kind).ok()?;
        meter.users().charge(now, &user.identity, (kind, bytes), &call, fuel);
        request.finish();
        Some(())
    };
    (0..2_000).filter_map(run).count()
}

#[test]
fn only_costly_requests_are_rationed() {
    use RequestKind::{Command, Query};
    let meter = Arc::default();
    assert_eq!(admitted(&meter, &user("long"), Command, (200_000_000, 0)), 7);
    assert_eq!(admitted(&meter, &user("large"), Command, (0, 900_000)), 36);
    assert_eq!(admitted(&meter, &user("scanning"), Query, (200_000_000, 0)), 255);
    assert_eq!(admitted(&meter, &user("ordinary"), Command, (9_000_000, 1_000)), 2_000);
    let trusted = User { requests_per_second_max: 10_000, ..user("trusted") };
    assert_eq!(admitted(&meter, &trusted, Command, (200_000_000, 0)), 2_000);
    let lane = |name| meter.users().schedule(START, Some(&user(name).identity)).0;
    assert_eq!(["scanning", "ordinary"].map(lane), [Lane::Slow, Lane::Fast]);
}

#[test]
fn user_gets_a_quarter_of_the_fuel_quota_of_the_tenant() {
    let (meter, quota) = (Arc::<Meter>::default(), Rates { commands: None, fuel: Some(4_000_000) });
    meter.set_rate_limits(quota, quota);
    assert_eq!(admitted(&meter, &user("ada"), RequestKind::Command, (1_000_000, 0)), 102);
}

#[test]
fn queued_bytes_are_bounded_and_abandoned_requests_still_count_as_running() {
    let meter = Arc::<Meter>::default();
    let open = |name| UserRequest::open(meter.clone(), START, &user(name), 900_000);
    let mut requests: Vec<_> = (0..50).filter_map(|_| open("ada").ok()).collect();
    let started =
        requests.iter_mut().filter_map(|request| request.try_start(START, RequestKind::Command).ok()).count();
    assert_eq!((requests.len(), started), (5, 2));
    drop(requests);
    let can_start = |name, now| open(name).unwrap().try_start(now, RequestKind::Command).is_ok();
    assert_eq!(
        [can_start("ada", START), can_start("bob", START), can_start("ada", START + RUNNING_TIME_MAX)],
        [false, true, true]
    );
}

#[test]
fn user_gets_a_quarter_of_the_command_quota_of_the_tenant() {
    let (meter, quota) = (Arc::<Meter>::default(), Rates { commands: Some(16), fuel: None });
    meter.set_rate_limits(quota, quota);
    assert_eq!(admitted(&meter, &user("ada"), RequestKind::Command, (1, 0)), 408);
    assert_eq!(admitted(&meter, &user("bob"), RequestKind::Query, (1, 0)), 2_000);
}

#[test]
fn keys_of_one_user_fill_a_quarter_of_the_storage_quota_before_they_expire() {
    let (meter, ada) = (Arc::<Meter>::default(), user("ada"));
    meter.set_storage_limit(Some(2_000_000), 500_000);
    let call = Call::from_outcome(Outcome::Reply(vec![0; 10_000].into()));
    let run = |seconds| {
        let now = START + Duration::from_secs(seconds);
        UserRequest::open(meter.clone(), now, &ada, 0).unwrap().try_start(now, RequestKind::Command).ok()?;
        meter.users().charge_key(now, &ada.identity, &call);
        Some(())
    };
    assert_eq!((0..300).filter_map(run).count(), 300, "the tenant has plenty of room");
    meter.replace_stored_bytes(0, 1_000_000);
    assert!((300..310).any(|seconds| run(seconds).is_some()), "earlier keys cause no long wait");
    assert_eq!((1_000..1_300).filter_map(run).count(), 50);
}

#[test]
fn higher_quota_shortens_a_debt_and_a_lower_one_does_not_extend_it() {
    let (meter, ada) = (Arc::<Meter>::default(), user("ada"));
    let wait_under = |fuel| {
        let quota = Rates { commands: None, fuel };
        meter.set_rate_limits(quota, quota);
        let mut request = UserRequest::open(meter.clone(), START, &ada, 0).unwrap();
        request.try_start(START, RequestKind::Query).err().map(|refusal| refusal.retry_after.as_secs())
    };
    assert_eq!(wait_under(Some(4_000)), None);
    let call = Call::from_outcome(Outcome::Reply("".into()));
    meter.users().charge(START, &ada.identity, (RequestKind::Query, 0), &call, 1_000_000);
    assert_eq!(
        [Some(4_000), Some(40_000), Some(4_000), None].map(wait_under),
        [Some(998), Some(98), Some(98), None]
    );
}

#[test]
fn tenant_pays_for_a_costly_user_in_installments_that_leave_room_for_others() {
    let (meter, quota) = (Arc::<Meter>::default(), Rates { commands: None, fuel: Some(2_000_000) });
    meter.set_rate_limits(Rates { fuel: Some(20_000_000), ..quota }, quota);
    let limiter = Limiter::new(meter.clone(), MachineKind::Store);
    let call = Call { fuel: 160_000_000, ..Call::from_outcome(Outcome::Reply("".into())) };
    let query = |name: &str, now| {
        limiter.admit_query(|| now).ok()?;
        limiter.charge_query((Some(&user(name).identity), b""), &call, now, || now);
        Some(())
    };
    query("ada", START).unwrap();
    for seconds in 0..200 {
        assert_eq!(limiter.admit_query(|| START + Duration::from_secs(seconds)), Ok(()));
        meter.pay_installment(START + Duration::from_secs(seconds));
    }
    assert_eq!(meter.take_usage(Duration::ZERO, Duration::from_secs(1)).fuel.used, call.fuel);
    let crowd =
        (400..460).filter_map(|seconds| query(&seconds.to_string(), START + Duration::from_secs(seconds)));
    assert_eq!(crowd.count(), 7, "further users gain nothing");
}
