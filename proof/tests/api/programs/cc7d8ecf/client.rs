//! The example in `docs/client.md`, inside a function.

async fn example() -> Result<(), Box<dyn std::error::Error>> {
    use raft_client::{Client, Options};

    let client = Client::new(Options::new(vec!["127.0.0.1:6004".parse()?]));
    client.put("color", "blue").await?;
    let color = client.get("color").await?.result;
    let visits = client.incr("visits", 1).await?.result;
    Ok(())
}
