//! The development loop: wait for a save, and redeploy the plugins that it affects.

use super::{event::Event, gateway::DevGateway, plugin::DevPlugin, watcher::Watcher};
use clap::Args;
use quorate_client::{Client, ClientConfig};
use quorate_command::{failure::Failure, output::Output};
use quorate_deploy::{Application, file, links, order::Order};
use quorate_server::restart::has_restarted;
use quorate_types::{GroupName, TenantName};
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The request deadline, which allows for compiling a large plugin on a slow machine.
const REQUEST_DEADLINE: Duration = Duration::from_secs(600);

/// The plugin or application under development.
#[derive(Args, Debug)]
pub struct PluginArguments {
    /// A plugin's source directory, or an application's .toml file (see `quorate deploy`). On every save, the plugin is rebuilt
    /// and its groups are upgraded.
    #[arg(value_name = "PLUGIN_DIR|FILE")]
    pub directory: Option<PathBuf>,
    /// The group that runs the plugin: tenant/name. [default: dev/PLUGIN_NAME]
    #[arg(long, value_name = "GROUP", requires = "directory")]
    group: Option<GroupName>,
    /// Keep a generated client of a typed plugin up to date; may be repeated. The extension selects the
    /// language: .ts, .py, .rs, .go or .java.
    #[arg(long = "client", value_name = "FILE", requires = "directory")]
    clients: Vec<PathBuf>,
    /// Run the application in this tenant instead of the one in its file.
    #[arg(long, requires = "directory")]
    tenant: Option<TenantName>,
    /// Delete and recreate the plugin's group, or all groups of the application, after the first successful build.
    /// Their state is lost. Other groups are kept.
    #[arg(long, requires = "directory")]
    reset: bool,
}

pub struct Session {
    client: Client,
    output: Output,
    /// `None` for `quorate dev PLUGIN_DIR`.
    application: Option<ApplicationFile>,
    plugins: Vec<DevPlugin>,
    gateway: DevGateway,
}

struct ApplicationFile {
    path: PathBuf,
    tenant: Option<TenantName>,
    watcher: Watcher,
}

impl ApplicationFile {
    /// Returns the file's plugins with receivers first, and configures `gateway` unless that fails.
    fn load(&self, gateway: &mut DevGateway, must_reset: bool) -> Result<Vec<DevPlugin>, Failure> {
        let Application { plugins: entries, gateway: gateway_entry } =
            file::read(&self.path, self.tenant.as_ref())?;
        let mut settings = vec![self.path.clone()];
        settings.extend(gateway_entry.as_ref().map(|entry| entry.file.clone()));
        let mut plugins = Vec::new();
        let order = Order::receivers_first(&links::find(&entries));
        for warning in &order.warnings {
            tracing::warn!(target: quorate_command::LOG_TARGET, "{warning}");
        }
        let mut entries: Vec<_> = entries.into_iter().map(Some).collect();
        for entry in order.plugins.iter().filter_map(|plugin| entries[*plugin].take()) {
            plugins.push(DevPlugin::of_application(entry, &settings, must_reset)?);
        }
        gateway.configure(gateway_entry);
        Ok(plugins)
    }
}

impl Session {
    /// Validates the arguments without contacting the node. Returns `None` if they name nothing to develop.
    pub fn new(arguments: PluginArguments, address: &str, output: Output) -> Result<Option<Self>, Failure> {
        let PluginArguments { directory: Some(path), group, clients, tenant, reset } = arguments else {
            return Ok(None);
        };
        let must_reset = reset && !has_restarted();
        let mut gateway = DevGateway::default();
        let (application, plugins) = if file::is_application(&path) {
            if group.is_some() || !clients.is_empty() {
                let remedy = "list the groups, and each plugin's `clients`, in the file";
                return Err(
                    Failure::usage("--group and --client do not apply to an application file").remedy(remedy)
                );
            }
            let path = file::locate(&path);
            let application = ApplicationFile { watcher: Watcher::of_file(&path), path, tenant };
            let plugins = application.load(&mut gateway, must_reset)?;
            (Some(application), plugins)
        } else if tenant.is_some() {
            return Err(Failure::usage("--tenant applies only to an application file")
                .remedy("use --group TENANT/NAME"));
        } else {
            (None, vec![DevPlugin::single(path, group, &clients, must_reset)?])
        };
        let config = ClientConfig {
            deadline: REQUEST_DEADLINE,
            upload_deadline: REQUEST_DEADLINE,
            ..ClientConfig::default()
        };
        let client = Client::lazy(vec![address.to_owned()], config)?;
        Ok(Some(Self { client, output, application, plugins, gateway }))
    }

    /// Returns the tenant of all plugins, or `None` for the default.
    pub fn tenant(&self) -> Option<&str> {
        self.plugins.first()?.tenant()
    }

    /// Runs until `stop` is cancelled, and then stops the gateway.
    pub async fn run(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(self.watch()).await;
        self.gateway.stop().await;
    }

    /// Runs until the future is dropped.
    async fn watch(&mut self) {
        let gateway_client = self.client.with_config(ClientConfig::default());
        let message = "building; the first build of a plugin can take a minute".to_owned();
        Event::Progress { message }.print(self.output);
        // The time at which a change that affects all plugins was detected.
        let mut all_changed = Some(Instant::now());
        loop {
            // Senders are polled first, so that a receiver that is saved together with one is not missed.
            let mut changed = Vec::new();
            for plugin in self.plugins.iter_mut().rev() {
                if let Some(detected) = plugin.take_change().await.or(all_changed) {
                    changed.push((plugin, detected));
                }
            }
            while let Some((plugin, detected)) = changed.pop() {
                // A stub that a receiver has just rewritten must not cause a second build.
                plugin.take_change().await;
                plugin.deploy(&self.client, self.output, detected).await;
            }
            // This follows the deployments, which create the consumers.
            self.gateway.update(&gateway_client, self.output).await;
            let interval = self.plugins.iter().map(DevPlugin::poll_interval).max().unwrap_or_default();
            sleep(interval).await;
            all_changed = self.reload().await;
        }
    }

    /// Reads the application file if it was saved, and returns when that was detected. An invalid file is reported,
    /// and the previous one stays in effect.
    async fn reload(&mut self) -> Option<Instant> {
        let application = self.application.as_mut()?;
        let detected = application.watcher.take_change().await?;
        match application.load(&mut self.gateway, false) {
            Ok(mut plugins) => {
                for plugin in &mut plugins {
                    plugin.inherit(&mut self.plugins);
                }
                self.plugins = plugins;
                Some(detected)
            }
            Err(error) => {
                Event::Failed { error, running: None, name: None }.print(self.output);
                None
            }
        }
    }
}
