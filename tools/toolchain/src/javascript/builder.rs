//! Controls the Node.js process that runs `build.js`.

use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};

/// A request from the Node.js process, which then waits for a response.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Request {
    /// Requests the installation of dependencies. Holds the contents of `package.json` and its lock file, by
    /// file name. The response is the directory with the packages.
    Install(BTreeMap<String, String>),
    /// Reports the digest of the bundle. After any response, the process writes the component.
    Bundled(String),
}

/// A running build. Dropping it ends the process at its next request.
pub(super) struct Builder {
    child: Child,
    requests: BufReader<ChildStdout>,
    /// The process's standard error. It goes to a file, because a full pipe would block the process.
    stderr: File,
}

impl Builder {
    pub(super) fn start(command: &mut Command) -> io::Result<Self> {
        let stderr = tempfile::tempfile()?;
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr.try_clone()?).spawn()?;
        let requests = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        Ok(Self { child, requests, stderr })
    }

    /// Waits for the next request. Returns the process's error message if it ends instead.
    pub(super) fn next_request(&mut self) -> Result<Request, String> {
        // A module that NODE_OPTIONS preloads may print other lines.
        let mut lines = (&mut self.requests).lines().map_while(Result::ok);
        match lines.find_map(|line| serde_json::from_str(&line).ok()) {
            Some(request) => Ok(request),
            None => self.finish().and(Err("Node.js exited before it bundled the plugin".into())),
        }
    }

    pub(super) fn respond(&mut self, response: &str) {
        if let Some(input) = &mut self.child.stdin {
            // If the process has ended, the next call reports why.
            writeln!(input, "{}", serde_json::Value::from(response)).ok();
        }
    }

    /// Waits for the process to end, and returns its error message if it failed.
    pub(super) fn finish(&mut self) -> Result<(), String> {
        let status = self.child.wait().map_err(|error| format!("failed to wait for Node.js: {error}"))?;
        if status.success() {
            return Ok(());
        }
        match self.stderr.rewind().and_then(|()| io::read_to_string(&self.stderr)) {
            Ok(message) if !message.is_empty() => Err(message.trim_end().to_owned()),
            _ => Err(format!("Node.js failed with {status}")),
        }
    }
}

impl Drop for Builder {
    fn drop(&mut self) {
        // Waiting closes the process's standard input first.
        self.child.wait().ok();
    }
}
