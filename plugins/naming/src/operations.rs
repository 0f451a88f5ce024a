//! Dispatches the operations of a command. A refused operation changes nothing, and does not affect the
//! others.

use crate::instances::HeartbeatTimeouts;
use crate::keys::Owner;
use crate::record::Override;
use crate::registry::Registry;
use nacos_rules::naming::{Answer, Operation, Refusal, Refused, ServiceName};

fn check_service_name(service: &ServiceName) -> Result<(), Refused> {
    service.check().map_err(|message| Refusal::Invalid.with_message(message))
}

impl Registry<'_> {
    pub(crate) fn apply(&mut self, operation: Operation) -> Answer {
        self.try_apply(operation, None).unwrap_or_else(Answer::Refused)
    }

    /// `accepted_ms` is that of a timed operation.
    fn try_apply(&mut self, operation: Operation, accepted_ms: Option<u64>) -> Result<Answer, Refused> {
        match operation {
            Operation::Timed { deadline_ms: Some(deadline_ms), .. } if deadline_ms < self.now_ms() => {
                return Ok(Answer::Overdue);
            }
            // A gateway whose clock is ahead must not block later wishes.
            Operation::Timed { accepted_ms, operation, .. } => {
                return self.try_apply(*operation, Some(accepted_ms.min(self.now_ms())));
            }
            Operation::Alive { gateway, first, heard } => return self.keep_alive(&gateway, first, &heard),
            Operation::Advertise { gateway, address } => self.advertise(&gateway, address)?,
            Operation::LimitInstances { namespace, instances_max } => {
                self.limit_instances(&namespace, instances_max)?;
            }
            Operation::Publish { gateway, connection, service, instances } => {
                check_service_name(&service)?;
                self.publish(&gateway, connection, &service, instances)?;
            }
            Operation::Close { gateway, connection } => self.close_connections(&gateway, Some(connection)),
            Operation::TakeOver { gateway, former } => self.take_over(&gateway, &former)?,
            Operation::Register { service, instance, gateway, unhealthy_after_s, gone_after_s } => {
                check_service_name(&service)?;
                if self.is_superseded(&service, &instance.ip, instance.port, accepted_ms) {
                    return Ok(Answer::Superseded);
                }
                let timeouts = HeartbeatTimeouts { unhealthy_after_s, gone_after_s };
                let registered_ms = accepted_ms.unwrap_or_else(|| self.now_ms());
                return self.register(&service, instance, gateway.as_deref(), timeouts, registered_ms);
            }
            Operation::Deregister { service, ip, port } => {
                if self.is_superseded(&service, &ip, port, accepted_ms) {
                    return Ok(Answer::Superseded);
                }
                self.deregister(&service, &ip, port);
                if let Some(accepted_ms) = accepted_ms {
                    self.record_deregistration(&service, &ip, port, accepted_ms);
                }
            }
            Operation::Override { service, address, weight, enabled, metadata, whole } => {
                let metadata = metadata.unwrap_or_default();
                let requested = Override { weight, enabled, metadata, unused_since_ms: None };
                self.override_instance(&service, &address, requested, whole)?;
            }
            Operation::Checked { service, address, healthy } => {
                self.set_health(&service, &address, Owner::Persistent, healthy);
            }
            Operation::CreateService { service, settings, ephemeral, selector } => {
                check_service_name(&service)?;
                self.create_service(&service, settings, selector, !ephemeral)?;
            }
            Operation::UpdateService { service, settings, selector } => {
                self.update_service(&service, settings, selector)?;
            }
            Operation::UpdateCluster { service, cluster, settings } => {
                self.update_cluster(&service, cluster, settings)?;
            }
            Operation::RemoveService { service } => self.remove_service(&service)?,
        }
        Ok(Answer::Done)
    }
}
