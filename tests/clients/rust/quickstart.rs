use quorate_client::{Client, Consistency, Outcome, WatchItem, WatchOptions};

#[tokio::main]
#[allow(clippy::print_stdout)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let servers = std::env::var("QUORATE_SERVER").unwrap_or_else(|_| "127.0.0.1:7300".into());
    let client = Client::connect(servers.split(',')).await?;
    let counter = client.group("demo/counter");
    let mut events = counter.watch(WatchOptions::default()).await?;
    println!("{}", reply(counter.submit("add 1").await?.outcome)?);
    if let Some(WatchItem::Event(event)) = events.next().await.transpose()? {
        println!("{}", String::from_utf8_lossy(&event.payload));
    }
    println!("{}", reply(counter.query("get", Consistency::Linearizable).await?.outcome)?);
    client.close().await;
    Ok(())
}

fn reply(outcome: Outcome) -> Result<String, String> {
    match outcome {
        Outcome::Reply(reply) => Ok(String::from_utf8_lossy(&reply).into()),
        other => Err(format!("{other:?}")),
    }
}
