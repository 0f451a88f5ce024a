//! Tests the first-plugin tutorial exactly as written, in each language, from an empty directory to a reply.

use quorate_end_to_end::{Cluster, Output, Walkthrough, wait};

async fn run_tutorial(language: &str, heading: &str) {
    let cluster = Cluster::start_with_code_of_command_line().await;
    let Some(walkthrough) = Walkthrough::for_language(language, heading, &cluster) else { return };
    let outputs = tokio::task::spawn_blocking(move || walkthrough.execute())
        .await
        .expect("the walkthrough does not panic");
    let answers: Vec<&Output> = outputs.iter().filter(|output| output.stdout.trim() == "tea: 2").collect();
    assert_eq!(answers.len(), 1, "{language}: {outputs:?}");
    let name = format!("me/drinks-{language}");
    wait::until("all nodes show their replicas", async || {
        let group = cluster.quorate(&["group", "describe", &name, "--output", "json"]).json();
        let replicas = group["replicas"].as_array().map_or_default(Vec::len);
        if replicas == cluster.addresses().len() { Ok(()) } else { Err(group.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_in_rust() {
    run_tutorial("rust", "Rust").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_in_c() {
    run_tutorial("c", "C").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_in_go() {
    run_tutorial("go", "Go").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_in_javascript() {
    run_tutorial("js", "JavaScript").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_in_python() {
    run_tutorial("python", "Python").await;
}
