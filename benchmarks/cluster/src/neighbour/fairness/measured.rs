//! The measured users. Each increments a counter on a schedule, and follows it with a live query.

use quorate_end_to_end::{
    Cluster,
    careless::{User, call, value_of},
};
use serde_json::json;
use std::time::Duration;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep_until, timeout_at},
};

/// One user would provide too few samples, because a live query runs at most every 100 ms.
const USERS: u32 = 8;
/// The first user's counter, which the careless user's queries read.
pub(super) const SHARED_COUNTER: &str = "user-0";
/// The time between the commands of successive users. It exceeds the 20 ms for which a node collects reruns, which would
/// inflate the baseline, and has no common factor with the careless user's intervals.
const INTERVAL: Duration = Duration::from_millis(27);
/// The time after which a command or an update has failed. Every failure counts with this latency.
pub(super) const DEADLINE: Duration = Duration::from_secs(10);

/// The times from when a command was due until its reply, and until the live query showed it, or why they failed.
pub(super) type Sample = [Result<Duration, String>; 2];

/// The values of a live query's answers, which increase, and their times of arrival.
type Answers = watch::Receiver<Vec<(u64, Instant)>>;

pub(super) struct MeasuredUsers {
    users: Vec<(User, String, Answers)>,
    _readers: JoinSet<()>,
}

impl MeasuredUsers {
    /// Returns once every live query has its first answer, and may run again.
    pub(super) async fn connect(cluster: &Cluster) -> Self {
        let (mut users, mut readers) = (Vec::new(), JoinSet::new());
        for name in (0..USERS).map(|number| format!("user-{number}")) {
            let (user, arguments) = (User::connect(cluster, &name).await, json!({"name": name}));
            let mut live = user.live(&call("get", &arguments)).await.expect("the live query opens");
            live.next().await.expect("it has a first answer");
            let (sender, answers) = watch::channel(Vec::new());
            readers.spawn(async move {
                while let Ok(answer) = live.next().await {
                    sender.send_modify(|answers| answers.push((value_of(&answer), Instant::now())));
                }
            });
            users.push((user, call("increment", &arguments), answers));
        }
        sleep_until(Instant::now() + INTERVAL * USERS).await;
        Self { users, _readers: readers }
    }

    /// Sends commands in an open loop, which avoids coordinated omission.
    pub(super) async fn measure(self, window: Duration) -> Vec<Sample> {
        let (start, mut samples) = (Instant::now(), JoinSet::new());
        let times = (1..).map(|number| start + INTERVAL * number).take_while(|due| *due <= start + window);
        for (due, (user, command, answers)) in times.zip(self.users.iter().cloned().cycle()) {
            // Each task sleeps until its own time, so that this loop adds no delay.
            sleep_until(due - INTERVAL).await;
            samples.spawn(sample(due, user, command, answers));
        }
        samples.join_all().await
    }
}

async fn sample(due: Instant, user: User, command: String, mut answers: Answers) -> Sample {
    sleep_until(due).await;
    let result = timeout_at(due + DEADLINE, user.submit(&command)).await;
    let (value, latency) = match result.unwrap_or_else(|_| Err("timeout".to_owned())) {
        Ok(outcome) => (value_of(&outcome), due.elapsed()),
        Err(reason) => return [Err(reason.clone()), Err(reason)],
    };
    let shown = answers.wait_for(|answers| answers.last().is_some_and(|(last, _)| *last >= value));
    let update = match timeout_at(due + DEADLINE, shown).await {
        Ok(Ok(answers)) => Ok(answers[answers.partition_point(|(seen, _)| *seen < value)].1 - due),
        Ok(Err(_)) => Err("the live query ended".to_owned()),
        Err(_) => Err("timeout".to_owned()),
    };
    [Ok(latency), update]
}
