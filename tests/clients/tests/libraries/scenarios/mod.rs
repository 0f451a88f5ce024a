//! The scenarios against scripted nodes: one test per driver.

mod batches;
mod follow;
mod live;
mod ranges;
mod reasons;
mod requests;
mod retries;
mod routing;
mod security;
mod sessions;
mod watches;

use crate::{languages, runner};

async fn run(name: &'static str) {
    let Some(driver) = languages::driver(name).await else { return };
    // The scenarios that wait longest start first.
    let categories = [
        routing::all(),
        retries::all(),
        security::all(),
        watches::all(),
        live::all(),
        sessions::all(),
        ranges::all(),
        reasons::all(),
        follow::all(),
        batches::all(),
        requests::all(),
    ];
    runner::run(&driver, categories.into_iter().flatten().collect()).await;
}

macro_rules! tests {
    ($($driver:ident),+) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $driver() {
            run(stringify!($driver)).await;
        }
    )+};
}

tests!(rust, python, python_asyncio, typescript, go, java);
