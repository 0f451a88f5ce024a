//! Creates tokens and enables authentication in a test deployment.

use crate::Deployment;
use crate::deployment::binary;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The name of the cluster admin's token.
const ADMIN_TOKEN_NAME: &str = "root";

impl Deployment {
    fn token_file(&self, token: &str) -> PathBuf {
        self.cluster.directory().join(format!("{token}.token"))
    }

    /// Runs a `quorate` command as the cluster admin, and returns its standard output.
    ///
    /// # Panics
    /// If the command fails.
    pub fn run_as_admin(&self, arguments: &[&str]) -> String {
        let mut quorate = Command::new(binary());
        quorate.args(arguments).args(["--server", &self.cluster.addresses().join(",")]);
        let admin = self.token_file(ADMIN_TOKEN_NAME);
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
    pub fn create_token(&self, name: &str, options: &[&str]) -> String {
        let file = self.token_file(name);
        let create = ["token", "create", name, "--out", file.to_str().expect("a UTF-8 path")];
        self.run_as_admin(&[&create, options].concat());
        fs::read_to_string(&file).expect("the token file exists").trim().to_owned()
    }

    /// Enables authentication in the cluster, and adds gateways that have their own token.
    ///
    /// # Panics
    /// If the gateways do not become ready.
    pub async fn secure(&mut self, gateways: usize) {
        self.run_as_admin(&["tenant", "create", "nacos"]);
        let _ = self.create_token(ADMIN_TOKEN_NAME, &["--role", "admin"]);
        let _ = self.create_token("gateway", &["--tenant", "nacos", "--role", "publish"]);
        self.run_as_admin(&["cluster", "secure", "--quiet", "1ms"]);
        let file = self.token_file("gateway");
        let arguments = ["--token-file", file.to_str().expect("a UTF-8 path")];
        self.add_gateways(&vec![&arguments[..]; gateways]).await;
    }
}
