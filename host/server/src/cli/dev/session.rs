//! The development loop: build, deploy, report, and wait for the next save.

use super::{
    PluginArguments,
    build::{BuildOutput, build},
    event::{Action, Deployed, Elapsed, Event},
    target::{RESET_REMEDY, Target},
    watcher::Watcher,
};
use crate::cli::{
    failure::Failure,
    output::Output,
    restart::has_restarted,
    typed::{ClientFile, describe},
};
use quorate_client::{Client, ClientConfig, Consistency};
use quorate_proto::reason;
use quorate_schema::{Description, breaking_changes};
use quorate_types::{GroupName, PluginDigest};
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

/// The request deadline, which allows for compiling a large plugin on a slow machine.
const REQUEST_DEADLINE: Duration = Duration::from_secs(600);

pub(super) struct Session {
    directory: PathBuf,
    group: Option<GroupName>,
    client_files: Vec<(PathBuf, ClientFile)>,
    /// Whether `--reset` is still pending. It stays set until a version is ready to replace the group, so
    /// that a failed build deletes nothing.
    must_reset: bool,
    client: Client,
    output: Output,
    watcher: Watcher,
    /// The group to deploy to. It is set by the first successful build, which provides the plugin's name.
    target: Option<Target>,
    /// The latest valid description, with which the next version is compared.
    description: Option<Description>,
    /// The description from before a change that is incompatible with stored data. It is kept so that undoing
    /// the change causes no warning.
    before_mismatch: Option<Description>,
}

impl Session {
    /// Validates the arguments without contacting the node. Returns `None` if they name no plugin.
    pub(super) fn new(
        arguments: PluginArguments,
        address: &str,
        output: Output,
    ) -> Result<Option<Self>, Failure> {
        let PluginArguments { directory: Some(directory), group, clients, reset } = arguments else {
            return Ok(None);
        };
        let client_files = clients.iter().map(|path| Ok((path.clone(), ClientFile::new(path)?)));
        let config = ClientConfig {
            deadline: REQUEST_DEADLINE,
            upload_deadline: REQUEST_DEADLINE,
            ..ClientConfig::default()
        };
        Ok(Some(Self {
            watcher: Watcher::new(&directory, &clients)?,
            client_files: client_files.collect::<Result<_, Failure>>()?,
            client: Client::lazy(vec![address.to_owned()], config)?,
            directory,
            group,
            must_reset: reset && !has_restarted(),
            output,
            target: None,
            description: None,
            before_mismatch: None,
        }))
    }

    /// Runs until the future is dropped.
    pub(super) async fn run(mut self) {
        let message = "building; the first build of a plugin can take a minute".to_owned();
        Event::Progress { message }.print(self.output);
        let mut detected = Instant::now();
        loop {
            Event::Building.print(self.output);
            let event = match self.deploy(detected).await {
                Ok(deployed) => Event::Deployed(deployed),
                Err(error) => Event::Failed { error, running: self.running().await },
            };
            event.print(self.output);
            if let Some(target) = &self.target
                && let Err(failure) = target.remove_unused_versions().await
            {
                tracing::warn!("failed to remove unused versions: {}", failure.message);
            }
            detected = self.watcher.next_change().await;
        }
    }

    async fn running(&self) -> Option<String> {
        Some(self.target.as_ref()?.find().await.ok()??.plugin)
    }

    /// Builds the plugin. A build that overlaps a save is outdated, and is repeated once. The second result
    /// is always used, so that a constantly changing file cannot prevent all deployments.
    async fn build(&mut self) -> Result<BuildOutput, Failure> {
        let output = self.output;
        let progress = |step: &str| Event::Progress { message: step.to_owned() }.print(output);
        let built = build(&self.directory, progress).await;
        if !self.watcher.has_changed() {
            return built;
        }
        self.watcher.next_change().await;
        build(&self.directory, progress).await
    }

    async fn target(&mut self, package: &str) -> Result<Target, Failure> {
        if let Some(target) = &self.target {
            return Ok(target.clone());
        }
        let target = Target::new(self.client.clone(), package, self.group.as_ref())?;
        if !self.must_reset && target.find().await?.is_some() {
            // The previous run may have stopped during an upgrade.
            target.last_outcome().await?;
            self.description = self.describe(&target.group).await.ok();
        }
        Ok(self.target.insert(target).clone())
    }

    async fn deploy(&mut self, detected: Instant) -> Result<Deployed, Failure> {
        let mut elapsed_ms = Elapsed::default();
        let BuildOutput { package, component } = timed(&mut elapsed_ms.build, self.build()).await?;
        let target = self.target(&package).await?;
        let (action, plugin) = match target.find().await? {
            Some(group)
                if !self.must_reset
                    && group.plugin_digest[..] == PluginDigest::of(&component).as_bytes()[..] =>
            {
                (Action::Unchanged, group.plugin)
            }
            group => {
                let plugin = timed(&mut elapsed_ms.upload, target.upload(component)).await?;
                let activating = self.activate(&target, &plugin, group.is_some());
                (timed(&mut elapsed_ms.activate, activating).await?, plugin)
            }
        };
        let mut deployed = Deployed {
            action,
            group: target.group,
            plugin,
            clients: Vec::new(),
            warnings: Vec::new(),
            elapsed_ms,
        };
        let expects_types = self.description.is_some() || !self.client_files.is_empty();
        match self.describe(&deployed.group).await {
            Ok(description) => {
                deployed.warnings = self.compare(&description);
                self.write_clients(&description, &package, &mut deployed);
                self.description = Some(description);
            }
            Err(failure) if failure.reason == reason::PLUGIN_NOT_TYPED && !expects_types => {}
            Err(failure) => {
                deployed.warnings.push(warning(failure));
                let skipped = self.client_files.iter().map(|(path, _)| path.display());
                deployed.warnings.extend(skipped.map(|path| format!("{path} was not generated")));
            }
        }
        deployed.elapsed_ms.total = detected.elapsed().as_millis();
        Ok(deployed)
    }

    async fn activate(&mut self, target: &Target, plugin: &str, exists: bool) -> Result<Action, Failure> {
        if exists && !self.must_reset {
            return target.upgrade(plugin).await.map(|()| Action::Upgraded);
        }
        if exists {
            self.client.purge_group(&target.group).await?;
        }
        (self.must_reset, self.description, self.before_mismatch) = (false, None, None);
        target.create(plugin).await?;
        Ok(if exists { Action::Reset } else { Action::Created })
    }

    async fn describe(&self, group: &str) -> Result<Description, Failure> {
        describe::parse(group, &describe::query(&self.client, group, Consistency::Linearizable).await?)
    }

    fn compare(&mut self, new: &Description) -> Vec<String> {
        let Some(old) = &self.description else { return Vec::new() };
        let mut changes = breaking_changes(old, Some(new));
        let is_compatible = |stored: &Description| {
            !breaking_changes(stored, Some(new)).iter().any(|change| change.affects_state)
        };
        match self.before_mismatch.take().filter(|stored| stored.state_version == new.state_version) {
            Some(stored) if is_compatible(&stored) => changes.retain(|change| !change.affects_state),
            stored => self.before_mismatch = stored.or_else(|| (!is_compatible(old)).then(|| old.clone())),
        }
        let mut warnings: Vec<_> =
            changes.iter().map(|change| format!("breaking change: {change}")).collect();
        if changes.iter().any(|change| change.affects_state) {
            warnings.push(format!(
                "stored data may no longer fit: increase the state version and convert the data in `migrate`, \
                 or {RESET_REMEDY}"
            ));
        }
        warnings
    }

    fn write_clients(&self, description: &Description, package: &str, deployed: &mut Deployed) {
        for (path, file) in &self.client_files {
            match file.write(description, package) {
                Ok(has_changed) => deployed.clients.extend(has_changed.then(|| path.clone())),
                Err(failure) => deployed.warnings.push(warning(failure)),
            }
        }
    }
}

/// Describes a failure that did not prevent the deployment.
fn warning(failure: Failure) -> String {
    [Some(failure.message), failure.cause, failure.cure].into_iter().flatten().collect::<Vec<_>>().join("; ")
}

async fn timed<T>(elapsed_ms: &mut u128, work: impl Future<Output = T>) -> T {
    let started = Instant::now();
    let result = work.await;
    *elapsed_ms = started.elapsed().as_millis();
    result
}
