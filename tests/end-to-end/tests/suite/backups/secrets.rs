//! Tests that no output contains the archive's key, the store's credentials or a token, even at the most
//! verbose log level.

use super::{
    Fixture,
    s3_server::{S3Server, SECRET_KEY, URL},
    workload::Workload,
};
use std::fs;

/// Fails if `text` contains the S3 secret, or the secret in one of the fixture's `.key` and `.token` files.
#[track_caller]
pub(super) fn assert_no_secret(fixture: &Fixture, text: &str) {
    let files =
        fs::read_dir(fixture.cluster.directory()).expect("a directory").flatten().map(|entry| entry.path());
    let files = files.filter(|path| path.extension().is_some_and(|kind| kind == "key" || kind == "token"));
    let secrets = files.map(|path| fs::read_to_string(path).expect("a text file"));
    for secret in secrets.chain([SECRET_KEY.to_owned()]) {
        // The shorter fields of a key or token are public.
        let fields = secret.split(|character: char| !character.is_ascii_alphanumeric());
        let secret = fields.max_by_key(|field| field.len()).expect("a secret");
        assert_eq!(text.lines().find(|line| line.contains(secret)), None, "a secret was printed");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_commands_print_no_secret_on_success_or_failure() {
    let Some(s3) = S3Server::start("secrets in the output of backups").await else { return };
    let mut fixture = Fixture::start(1).await.with_groups().await;
    fixture.use_s3(&s3);
    fixture.ok("token create root --role admin --out root.token");
    fixture.ok("token create backups --role backup --out backup.token");
    let check = |line: &str, reason: Option<&str>| {
        let output = fixture.run(&format!("{line} --log trace"));
        assert_no_secret(&fixture, &(output.stdout + &output.stderr));
        let is_expected =
            reason.map_or(output.code == 0, |reason| output.code > 0 && output.stderr.contains(reason));
        assert!(is_expected, "quorate {line}: expected {reason:?}: {}", output.stderr);
    };

    let run =
        fixture.spawn("backup run ARCHIVE --cluster --continuous --token-file backup.token --log trace");
    Workload::new().wait_until_archived(&fixture).await;
    let output = run.terminate().await;
    assert_no_secret(&fixture, &(output.stdout + &output.stderr));
    for line in [
        "backup key create other.key",
        "backup key derive test.key --key-file backup.key --tenant test",
        "backup create ARCHIVE --cluster --token-file backup.token --output json",
        "backup list ARCHIVE --output json",
        "backup verify ARCHIVE",
        "backup restore ARCHIVE test/pairs --as test/copy --token-file root.token",
        "replay ARCHIVE test/count --query get",
    ] {
        check(line, None);
    }

    let quoted = format!("\"{SECRET_KEY}\"");
    for (file, secret) in
        [("unquoted.toml", SECRET_KEY.to_owned()), ("wrong.toml", format!("\"x{SECRET_KEY}\""))]
    {
        fs::write(fixture.path(file), s3.credentials().replace(&quoted, &secret)).expect("a writable file");
    }
    let key_file = fs::read_to_string(fixture.key()).expect("a text file");
    let pasted_key = key_file.lines().last().expect("a key");
    for (key, credentials, reason) in [
        ("other.key", "s3.toml", "ARCHIVE_KEY_MISMATCH"),
        ("s3.toml", "s3.toml", "ARCHIVE_KEY_INVALID"),
        ("root.token", "s3.toml", "ARCHIVE_KEY_INVALID"),
        (pasted_key, "s3.toml", "ARCHIVE_KEY_INVALID"),
        ("backup.key", "backup.key", "ARCHIVE_CREDENTIALS_INVALID"),
        ("backup.key", "unquoted.toml", "ARCHIVE_CREDENTIALS_INVALID"),
        ("backup.key", "wrong.toml", "ARCHIVE_CREDENTIALS_INVALID"),
    ] {
        check(&format!("backup verify {URL} --key-file {key} --credentials {credentials}"), Some(reason));
    }
    let with_password = URL.replace("//", &format!("//user:{SECRET_KEY}@"));
    check(
        &format!("backup list {with_password} --key-file backup.key --credentials s3.toml"),
        Some("--credentials"),
    );

    assert_no_secret(&fixture, &fixture.ok("audit list --output json --count 0"));
    assert_no_secret(&fixture, &fixture.cluster.node(1).log());
}
