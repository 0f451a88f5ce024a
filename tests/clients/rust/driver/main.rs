//! The conformance driver of `quorate-client`. The crate's README describes the protocol.

mod load;
mod operations;
mod protocol;

use anyhow::Result;
use futures::future::{AbortHandle, Abortable};
use operations::Driver;
use protocol::Request;
use serde_json::json;
use std::{
    io::{self, Write},
    sync::Arc,
};

fn main() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let driver = Arc::new(Driver::default());
    for line in io::stdin().lines() {
        runtime.spawn(respond(driver.clone(), serde_json::from_str(&line?)?));
    }
    Ok(())
}

async fn respond(driver: Arc<Driver>, request: Request) -> io::Result<()> {
    let id = request.id;
    let (cancel, registration) = AbortHandle::new_pair();
    driver.calls.insert(id, cancel);
    let mut response = match Abortable::new(driver.run(request), registration).await {
        Ok(result) => result.unwrap_or_else(|error| protocol::failure(&error)),
        Err(_) => json!({ "result": "cancelled" }),
    };
    driver.calls.remove(&id);
    response["id"] = id.into();
    writeln!(io::stdout().lock(), "{response}")
}
