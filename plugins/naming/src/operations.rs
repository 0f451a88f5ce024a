//! Dispatches the operations of a command. A refused operation changes nothing, and does not affect the
//! others.

use crate::instances::Patience;
use crate::keys::Owner;
use crate::record::Override;
use crate::registry::Registry;
use nacos_rules::naming::{Answer, Operation, Refusal, Refused, ServiceName};

fn named(service: &ServiceName) -> Result<(), Refused> {
    service.check().map_err(|why| Refusal::Invalid.because(why))
}

impl Registry<'_> {
    pub(crate) fn apply(&mut self, operation: Operation) -> Answer {
        self.try_apply(operation).unwrap_or_else(Answer::Refused)
    }

    fn try_apply(&mut self, operation: Operation) -> Result<Answer, Refused> {
        match operation {
            Operation::Alive { gateway, first, heard } => return self.alive(&gateway, first, &heard),
            Operation::Publish { gateway, connection, service, instances } => {
                named(&service)?;
                self.publish(&gateway, connection, &service, instances)?;
            }
            Operation::Close { gateway, connection } => self.close(&gateway, connection),
            Operation::Register { service, instance, gateway, unhealthy_after_s, gone_after_s } => {
                named(&service)?;
                let patience = Patience { unhealthy_after_s, gone_after_s };
                return self.register(&service, instance, gateway.as_deref(), patience);
            }
            Operation::Deregister { service, ip, port } => self.deregister(&service, &ip, port),
            Operation::Override { service, address, weight, enabled, metadata, whole } => {
                let metadata = metadata.unwrap_or_default();
                let wanted = Override { weight, enabled, metadata, unused_since_ms: None };
                self.override_instance(&service, &address, wanted, whole)?;
            }
            Operation::Checked { service, address, healthy } => {
                self.set_health(&service, &address, Owner::Persistent, healthy);
            }
            Operation::CreateService { service, settings, ephemeral } => {
                named(&service)?;
                self.create_service(&service, settings, !ephemeral)?;
            }
            Operation::UpdateService { service, settings } => self.update_service(&service, settings)?,
            Operation::RemoveService { service } => self.remove_service(&service)?,
        }
        Ok(Answer::Done)
    }
}
