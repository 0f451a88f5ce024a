//! Builds the client for the cluster that a command connects to, from the arguments and the environment.

use crate::{access::login, arguments::ServerArguments};
use quorate_client::{Client, ClientConfig, ClientError, Node, reason};
use quorate_command::{exit::Exit, failure::Failure, lines};
use quorate_jwt::{JWT_BYTES_MAX, Jwt};
use quorate_server::{config::PORT_DEFAULT, quotes::unquoted};
use quorate_types::{JwtRefusal, TokenText};
use std::{
    env,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::timeout;

/// The environment variable with the server addresses, used if `--server` is absent.
pub(crate) const SERVER_VARIABLE: &str = "QUORATE_SERVER";

/// The environment variable with the token, used if `--token-file` is absent.
const TOKEN_VARIABLE: &str = "QUORATE_TOKEN";
/// The environment variable with the path of the CA certificates file, used if `--authorities` is absent.
const AUTHORITIES_VARIABLE: &str = "QUORATE_AUTHORITIES";
/// The maximum size of a CA certificates file.
const AUTHORITIES_BYTES_MAX: usize = 1024 * 1024;
/// The maximum size of a token file, with room for quotes and whitespace.
const TOKEN_BYTES_MAX: usize = 2 * JWT_BYTES_MAX;

/// Returns the server addresses from the command line, or else from the environment, or else the local
/// default.
fn addresses(from_arguments: &[String], variable: Option<&str>) -> Vec<String> {
    let split = |text: &str| -> Vec<String> {
        text.split(',').map(str::trim).filter(|address| !address.is_empty()).map(str::to_owned).collect()
    };
    let from_arguments: Vec<String> = from_arguments.iter().flat_map(|text| split(text)).collect();
    if !from_arguments.is_empty() {
        return from_arguments;
    }
    let from_variable = variable.map_or_default(split);
    if from_variable.is_empty() { vec![format!("127.0.0.1:{PORT_DEFAULT}")] } else { from_variable }
}

/// Returns the addresses that `--server` and this process's environment select.
pub(crate) fn selected_addresses(from_arguments: &[String]) -> Vec<String> {
    addresses(from_arguments, env::var(SERVER_VARIABLE).ok().as_deref())
}

/// Creates a client for the cluster that the arguments specify, with their token or else the stored login. The
/// client connects on first use.
pub(crate) fn client(arguments: &ServerArguments, config: ClientConfig) -> Result<Client, Failure> {
    let client = anonymous_client(arguments, config)?;
    match explicit_token(arguments)? {
        Some(token) => client.replace_token(&token).map_err(usage)?,
        None => {
            login::attach(&client, &selected_addresses(&arguments.server), authorities(arguments).is_some())?;
        }
    }
    Ok(client)
}

/// Like [`client`], but without a token.
pub(crate) fn anonymous_client(arguments: &ServerArguments, config: ClientConfig) -> Result<Client, Failure> {
    // An upload takes longer than other calls, so `--timeout` can only extend its default deadline.
    let upload_deadline = config.upload_deadline.max(arguments.timeout);
    let config = ClientConfig { deadline: arguments.timeout, upload_deadline, ..config };
    let client = Client::lazy(selected_addresses(&arguments.server), config).map_err(usage)?;
    if let Some(authorities) = authorities(arguments) {
        let authorities = lines::read_whole(&authorities, AUTHORITIES_BYTES_MAX)?;
        client.replace_authorities(&authorities).map_err(usage)?;
    }
    Ok(client)
}

fn usage(error: ClientError) -> Failure {
    Failure::from(error).exit(Exit::Usage)
}

/// Returns the file with the cluster's CA certificates, or `None` if the connection does not use TLS.
pub(crate) fn authorities(arguments: &ServerArguments) -> Option<PathBuf> {
    let file = arguments.authorities.clone().or_else(|| env::var_os(AUTHORITIES_VARIABLE).map(PathBuf::from));
    file.filter(|file| !file.as_os_str().is_empty())
}

/// Returns the token of `--token-file` or of this process's environment.
pub(crate) fn explicit_token(arguments: &ServerArguments) -> Result<Option<String>, Failure> {
    token(arguments.token_file.as_deref(), env::var(TOKEN_VARIABLE).ok())
}

/// Reads the token from `file`, or else from the environment. There is no option for the token itself,
/// because every user of the machine can see a command line.
fn token(file: Option<&Path>, variable: Option<String>) -> Result<Option<String>, Failure> {
    let (text, source) = match (file, variable) {
        (Some(file), _) => (lines::read_text(file, TOKEN_BYTES_MAX)?, file.display().to_string()),
        (None, Some(variable)) if !variable.trim().is_empty() => (variable, TOKEN_VARIABLE.to_owned()),
        (None, _) => return Ok(None),
    };
    let token = unquoted(text.trim());
    // A node ignores any other kind of credential, and would treat the caller as unauthenticated.
    // The error message does not quote the credential, which may be some other secret.
    if !TokenText::has_token_prefix(token) && !Jwt::is_jwt(token) {
        return Err(Failure::usage(format!("{source} does not contain a token"))
            .cause("a token must start with `quorate_`, or be a JWT")
            .remedy(
                "use the token printed by `quorate token create`, or the file written by its --out \
                 option",
            ));
    }
    // A node could only report that the request's headers are too large.
    if token.len() > JWT_BYTES_MAX {
        let message =
            format!("the token in {source} has {} bytes, and the limit is {JWT_BYTES_MAX}", token.len());
        return Err(Failure::new(reason::TOKEN_INVALID, message).remedy(JwtRefusal::Size.remedy()));
    }
    Ok(Some(token.to_owned()))
}

/// The timeout for each node's response when a command queries several nodes.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// The shorter response timeout for a node that is already reported as unreachable.
const UNREACHABLE_NODE_TIMEOUT: Duration = Duration::from_millis(300);

/// Awaits `call` to one of several nodes with a timeout, so that an unresponsive node does not delay the
/// output of the others.
pub(crate) async fn call_with_timeout<T>(
    node: &Node,
    call: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, Failure> {
    let limit = if node.reachable { NODE_TIMEOUT } else { UNREACHABLE_NODE_TIMEOUT };
    match timeout(limit, call).await {
        Ok(result) => result.map_err(Failure::from),
        Err(_) => {
            let message = format!("the node at {} did not answer within {limit:?}", node.address);
            Err(Failure::new(reason::UNREACHABLE, message)
                .remedy("check that a node is running at that address"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|&text| text.to_owned()).collect()
    }

    #[test]
    fn token_file_overrides_environment() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = directory.path().join("token");
        std::fs::write(&file, "quorate_1\n").expect("written");
        let variable = || Some("quorate_2".to_owned());
        assert_eq!(token(Some(&file), variable()), Ok(Some("quorate_1".to_owned())));
        assert_eq!(token(None, variable()), Ok(Some("quorate_2".to_owned())));
        assert_eq!((token(None, Some(String::new())), token(None, None)), (Ok(None), Ok(None)));
        let missing = token(Some(&directory.path().join("missing")), variable());
        assert_eq!(missing.expect_err("no file").reason, reason::FILE_FAILED);
    }

    #[test]
    fn token_file_may_have_bom_quotes_or_newline() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = directory.path().join("token");
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).expect("written");
            token(Some(&file), None)
        };
        for text in ["\u{feff}quorate_1\r\n", "\"quorate_1\"", "\u{201c}quorate_1\u{201d}\n"] {
            assert_eq!(read(text.as_bytes()), Ok(Some("quorate_1".to_owned())), "{text:?}");
        }
        let oversized = read(format!("e30.{}.c2ln", "A".repeat(JWT_BYTES_MAX)).as_bytes());
        assert!(oversized.expect_err("too large").to_string().contains("fewer groups"));
        let jwt = format!("e30.{}.c2ln", "A".repeat(14_000));
        assert_eq!(read(format!("{jwt}\n").as_bytes()), Ok(Some(jwt)));
        for text in ["", "root.token", "Bearer quorate_1", "QUORATE_TOKEN=quorate_1"] {
            let refused = read(text.as_bytes()).expect_err("the calls would be unauthenticated");
            assert!(refused.message.ends_with("token does not contain a token"), "{}", refused.message);
        }
        let utf16: Vec<u8> = "\u{feff}quorate_1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let refused = read(&utf16).expect_err("UTF-16 is not a valid token");
        assert!(refused.message.ends_with("the input is UTF-16"), "{}", refused.message);
    }

    #[tokio::test]
    async fn suggested_remedy_mentions_timeout_or_server_option_only_once() {
        // Keep the socket bound, so that no other test listens on its port.
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let address = socket.local_addr().expect("an address").to_string();
        let client = Client::lazy([address], ClientConfig::default()).expect("an address");
        for (deadline, option) in [(Duration::ZERO, "--timeout"), (Duration::from_millis(200), "--server")] {
            let submitted = client.with_deadline(deadline).submit("acme/count", "add 1").await;
            let remedy =
                Failure::from(submitted.expect_err("no server is listening")).cure.expect("a remedy");
            assert_eq!(remedy.matches(option).count(), 1, "{remedy}");
        }
    }

    #[test]
    fn address_precedence_is_argument_then_environment_then_default() {
        assert_eq!(addresses(&texts(&["a:1"]), Some("b:1")), ["a:1"]);
        assert_eq!(addresses(&[], Some("b:1, c:1,")), ["b:1", "c:1"]);
        assert_eq!(addresses(&[], Some("")), ["127.0.0.1:7300"]);
        assert_eq!(addresses(&texts(&["a:1,b:1", "c:1"]), None), ["a:1", "b:1", "c:1"]);
        assert_eq!(addresses(&[], None), ["127.0.0.1:7300"]);
    }
}
