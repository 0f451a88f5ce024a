//! Dispatches commands. A refused command changes nothing.

use crate::configs::{Configs, Precondition};
use nacos_rules::config::{Answer, Command, Refused};

impl Configs<'_> {
    pub(crate) fn apply(&mut self, command: Command, content: &[u8]) -> Answer {
        self.try_apply(command, content).unwrap_or_else(Answer::Refused)
    }

    fn try_apply(&mut self, command: Command, content: &[u8]) -> Result<Answer, Refused> {
        match command {
            Command::Publish { config, cas_md5, expect, gray, about, by } => {
                let precondition = Precondition { cas_md5, expect };
                return match gray {
                    None => self.publish(config, content, &precondition, about, by),
                    Some(rule) => self.publish_gray(config, rule, content, &precondition, about, by),
                };
            }
            Command::Remove { config, cas_md5, expect, gray, by } => match gray {
                None => self.remove(&config, &Precondition { cas_md5, expect }, by)?,
                Some(name) => self.remove_gray(&config, &name, &Precondition { cas_md5, expect }, by)?,
            },
            Command::Promote { config, gray, expect, expect_gray, by } => {
                let [gray_precondition, published_precondition] =
                    [expect_gray, expect].map(|expect| Precondition { cas_md5: None, expect });
                return self.promote_gray(config, &gray, &gray_precondition, &published_precondition, by);
            }
            Command::ReportListeners(report) => self.report_listeners(report)?,
            Command::ReportPushes { gateway, pushes } => self.report_pushes(&gateway, pushes)?,
            Command::SetLimits { namespace, limits, only } => {
                self.set_limits(&namespace, limits, only.as_deref())?;
            }
            Command::LimitHistory { namespace, bytes_max } => self.limit_history(&namespace, bytes_max)?,
            Command::DescribeNamespace { namespace, new } => self.describe_namespace(namespace, new)?,
            Command::RemoveNamespace { id } => self.remove_namespace(&id)?,
        }
        Ok(Answer::Done)
    }
}
