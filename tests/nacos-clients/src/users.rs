//! Creates tokens and enables authentication in a test deployment.

use crate::Running;
use crate::running::binary;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The name of the cluster admin's token.
const ADMIN: &str = "root";

impl Running {
    fn file_of(&self, token: &str) -> PathBuf {
        self.cluster.directory().join(format!("{token}.token"))
    }

    /// Runs a `quorate` command as the cluster admin, and returns its standard output.
    ///
    /// # Panics
    /// If the command fails.
    pub fn administer(&self, arguments: &[&str]) -> String {
        let mut quorate = Command::new(binary());
        quorate.args(arguments).args(["--server", &self.cluster.addresses().join(",")]);
        let admin = self.file_of(ADMIN);
        if admin.exists() {
            quorate.arg("--token-file").arg(admin);
        }
        let output = quorate.output().expect("quorate starts");
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Creates a token, and returns its secret.
    ///
    /// # Panics
    /// If the command fails.
    #[must_use]
    pub fn make_token(&self, name: &str, of: &[&str]) -> String {
        let file = self.file_of(name);
        let create = ["token", "create", name, "--out", file.to_str().expect("a UTF-8 path")];
        self.administer(&[&create, of].concat());
        fs::read_to_string(&file).expect("the token file exists").trim().to_owned()
    }

    /// Enables authentication in the cluster, and adds gateways that have their own token.
    ///
    /// # Panics
    /// If the gateways do not become ready.
    pub async fn secure(&mut self, gateways: usize) {
        self.administer(&["tenant", "create", "nacos"]);
        let _ = self.make_token(ADMIN, &["--role", "admin"]);
        let _ = self.make_token("gateway", &["--tenant", "nacos", "--role", "publish"]);
        self.administer(&["cluster", "secure", "--quiet", "1ms"]);
        let file = self.file_of("gateway");
        let arguments = ["--token-file", file.to_str().expect("a UTF-8 path")];
        self.add_gateways(&vec![&arguments[..]; gateways]).await;
    }
}
