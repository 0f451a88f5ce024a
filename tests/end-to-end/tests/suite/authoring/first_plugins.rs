//! Tests the first-plugin tutorial exactly as written, in each language, from an empty directory to a reply.

use quorate_end_to_end::{Cluster, Output, Settings, Walkthrough, wait};

async fn run_tutorial(nodes: u64, languages: &[(&'static str, &'static str)]) {
    let cluster = Cluster::start_with(Settings { nodes, ..Settings::default() }).await;
    for &(language, heading) in languages {
        let Some(walkthrough) = Walkthrough::for_language(language, heading, &cluster) else { continue };
        let outputs = tokio::task::spawn_blocking(move || walkthrough.execute())
            .await
            .expect("the walkthrough does not panic");
        let answers: Vec<&Output> =
            outputs.iter().filter(|output| output.stdout.trim() == "tea: 2").collect();
        assert_eq!(answers.len(), 1, "{language}: {outputs:?}");
        let name = format!("me/drinks-{language}");
        // Retry, because a node that is compiling may respond too slowly.
        wait::until("all nodes show their replicas", async || {
            let group = cluster.quorate(&["group", "describe", &name, "--output", "json"]).json();
            let replicas = group["replicas"].as_array().map(Vec::len).unwrap_or_default();
            if u64::try_from(replicas) == Ok(nodes) { Ok(()) } else { Err(group.to_string()) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_in_compiled_languages() {
    run_tutorial(3, &[("rust", "Rust"), ("c", "C"), ("go", "Go")]).await;
}

/// Uses a single node, because a test build takes almost a minute to compile each of these plugins on each
/// node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_in_interpreted_languages() {
    run_tutorial(1, &[("python", "Python"), ("js", "JavaScript")]).await;
}
