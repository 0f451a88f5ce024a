//! Tests of location and credentials parsing. They build no client, and so cannot send a request.

use super::*;
use object_store::gcp::GoogleConfigKey;

const TOML: &str = "access_key_id = 'id'\r\nsecret_access_key = 'SECRET'\r\n";
const PROFILES: &str = "; saved by hand\r\n[work]\r\naws_access_key_id = work\r\naws_secret_access_key = SECRET\r\n\r\n\
                        [default]\r\naws_access_key_id = id\r\naws_secret_access_key = SECRET\r\noutput = json\r\n";

fn parse(url: &str, credentials: &Credentials, variables: &[(&str, &str)]) -> Result<Builder> {
    let variables = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let Location::Bucket(bucket) = Location::parse(url, Some(credentials), variables)? else {
        panic!("{url}")
    };
    bucket.builder()
}

fn from_file(url: &str, text: &str, profile: Option<&str>, variables: &[(&str, &str)]) -> Result<Builder> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    parse(url, &Credentials::File { path: file.path().into(), profile: profile.map(Into::into) }, variables)
}

#[track_caller]
fn s3_value(builder: &Result<Builder>, key: S3Key) -> String {
    let Builder::S3(builder) = builder.as_ref().unwrap() else { panic!("not S3") };
    builder.get_config_value(&key).unwrap_or_default()
}

#[test]
fn a_bucket_without_credentials_is_refused() {
    for url in ["s3://bucket", "gs://bucket/a", "az://bucket/a/b/"] {
        assert_eq!(
            Location::parse(url, None, Variables::new()).err().unwrap().reason,
            "ARCHIVE_CREDENTIALS_INVALID"
        );
    }
}

#[test]
fn invalid_urls_are_refused_without_revealing_secrets_in_the_error() {
    for url in
        ["", "s3://", "s3://id:SECRET@bucket", "az://bucket/a?sig=SECRET", "ftp://SECRET", "s3://a/../b"]
    {
        let error = Location::parse(url, None, Variables::new()).err().unwrap();
        assert!(error.is(errors::INVALID_ARGUMENT) && !error.message.contains("SECRET"), "{url}: {error}");
    }
}

#[test]
fn invalid_credentials_are_refused_without_revealing_secrets_in_the_error() {
    assert!(from_file("az://b", "account = 'a'", None, &[]).is_err());
    let with = |line| format!("{TOML}{line}");
    for (text, profile, expected) in [
        (String::new(), None, "`access_key_id` is missing"),
        (with("session_token = SECRET"), None, "line 3"),
        (with("SECRET = 1"), None, "key other than"),
        (with("allow_http = 'SECRET'"), None, "true or false"),
        (with("endpoint = 'http://127.0.0.1:1'"), None, "allow_http"),
        (with("endpoint = 'https://id:SECRET@127.0.0.1:1'"), None, "https://HOST"),
        (with("endpoint = 'https://127.0.0.1:1'\nvirtual_hosted = true"), None, "host name"),
        (with(""), Some("work"), "no profiles"),
        (PROFILES.to_owned(), Some("other"), "lacks the profile"),
        (PROFILES.replace("default", "home"), None, "none named `default`"),
        (format!("{PROFILES}role_arn = SECRET"), None, "role to assume"),
        ("[default]\nsso_session = SECRET".to_owned(), None, "`access_key_id` is missing"),
        ("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=\"SECRET".to_owned(), None, "line 2"),
    ] {
        let message = from_file("s3://b", &text, profile, &[]).err().expect(expected).message;
        assert!(message.contains(expected) && !message.contains("SECRET"), "{message}");
    }
}

#[test]
fn common_aws_credential_file_formats_are_parsed() {
    for text in [
        TOML,
        PROFILES,
        "[123456789012_Admin]\naws_access_key_id=id\naws_secret_access_key=SECRET",
        "[profile default]\nAWS_ACCESS_KEY_ID = id # rotated in May\nAWS_SECRET_ACCESS_KEY = SECRET\ns3 =\n  max_queue_size = 1",
        "AWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=SECRET\r\nAWS_SESSION_TOKEN=\r\nENDPOINT=of another program\r\n",
        "#!/bin/sh\nexport AWS_ACCESS_KEY_ID=\"id\"\n  export AWS_SECRET_ACCESS_KEY='SECRET' # ours\n",
        "SET AWS_ACCESS_KEY_ID=id\r\nSET AWS_SECRET_ACCESS_KEY=SECRET\r\n",
        "$Env:AWS_ACCESS_KEY_ID=\"id\"\r\n$Env:AWS_SECRET_ACCESS_KEY=\"SECRET\"\r\n",
    ] {
        for byte_order_mark in ["", "\u{feff}"] {
            let builder = from_file("s3://b", &format!("{byte_order_mark}{text}"), None, &[]);
            let keys = [S3Key::AccessKeyId, S3Key::SecretAccessKey, S3Key::Token, S3Key::Endpoint];
            assert_eq!(keys.map(|key| s3_value(&builder, key)), ["id", "SECRET", "", ""], "{text}");
        }
    }
    let work = from_file("s3://b", PROFILES, Some("work"), &[("AWS_DEFAULT_REGION", "eu-west-1")]);
    assert_eq!([S3Key::AccessKeyId, S3Key::Region].map(|key| s3_value(&work, key)), ["work", "eu-west-1"]);
    let padded = from_file("s3://b", &format!("{PROFILES}aws_session_token = a/b+c=="), None, &[]);
    assert_eq!(s3_value(&padded, S3Key::Token), "a/b+c==");
}

#[test]
fn a_virtual_hosted_url_names_the_bucket_in_its_host() {
    for text in [
        format!("{TOML}endpoint = 'https://oss.invalid:8443/'\nvirtual_hosted = true"),
        format!("{PROFILES}endpoint_url = https://oss.invalid:8443\ns3 =\n  addressing_style = virtual"),
    ] {
        let builder = from_file("s3://backups/prefix", &text, None, &[]);
        let values = [S3Key::Endpoint, S3Key::VirtualHostedStyleRequest].map(|key| s3_value(&builder, key));
        assert_eq!(values, ["https://backups.oss.invalid:8443", "true"]);
    }
}

#[test]
fn workload_identity_variables_are_used_only_if_instance_credentials_are_selected() {
    let mut variables = vec![("AWS_REGION", "eu-west-1"), ("AWS_ACCESS_KEY_ID", "ambient")];
    variables.extend(S3_IDENTITY_VARIABLES.map(|(name, _)| (name, name)));
    let (instance, file) = (
        parse("s3://b", &Credentials::Instance, &variables),
        from_file("s3://b", PROFILES, None, &variables),
    );
    for (name, key) in S3_IDENTITY_VARIABLES {
        assert_eq!([s3_value(&instance, key), s3_value(&file, key)], [name, ""]);
    }
    assert_eq!(s3_value(&instance, S3Key::AccessKeyId), "");

    let mut variables = vec![("AZURE_STORAGE_ACCOUNT", "account")];
    variables.extend(AZURE_IDENTITY_VARIABLES.map(|(name, _)| (name, name)));
    let Ok(Builder::Azure(azure)) = parse("az://b", &Credentials::Instance, &variables) else {
        panic!("not Azure")
    };
    for (name, key) in AZURE_IDENTITY_VARIABLES {
        assert_eq!(azure.get_config_value(&key).unwrap(), name);
    }

    let variables = [("GOOGLE_APPLICATION_CREDENTIALS", "key.json")];
    let Ok(Builder::Google(google)) = parse("gs://b", &Credentials::Instance, &variables) else {
        panic!("not Google")
    };
    assert_eq!(google.get_config_value(&GoogleConfigKey::ApplicationCredentials).unwrap(), "key.json");
}

#[test]
fn incomplete_workload_identity_does_not_fall_back_to_machine_identity() {
    let variables = [("AWS_REGION", "eu-west-1"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "token")];
    assert!(
        parse("s3://b", &Credentials::Instance, &variables).err().unwrap().message.contains("AWS_ROLE_ARN")
    );
}

#[test]
fn timed_out_request_is_retried() {
    assert!(RETRY_TIMEOUT > 2 * REQUEST_TIMEOUT);
}
