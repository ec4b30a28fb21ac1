//! The addresses of services that a resource names.

use crate::model::resource::Resource;
use crate::value::service::RecorderUri;
use crate::value::target::{Host, TargetSpec};

/// One address of a service in a resource.
#[derive(Debug)]
pub struct ServiceAddress<'a> {
    /// As it is written.
    pub text: String,
    /// Its host.
    pub host: Option<Host>,
    /// Whether a tenant has set it.
    pub is_restricted: &'a mut bool,
}

impl ServiceAddress<'_> {
    /// Those in the delivery lists and the recorders of a resource. A flow lists its own in `tenant_addresses`.
    pub fn all_of(resource: &mut Resource) -> Vec<ServiceAddress<'_>> {
        let (lists, recorders) = match resource {
            Resource::Number(number) => {
                // A mutable borrow would give the rare settings their memory.
                let has_forward = !number.forward.is_empty();
                let mut lists = Vec::with_capacity(2);
                if has_forward {
                    lists.push(&mut number.rare.get_mut().forward);
                }
                lists.push(&mut number.delivery);
                (lists, None)
            }
            Resource::Trunk(trunk) => ServiceAddress::lists(&mut trunk.settings),
            Resource::Gateway(gateway) => ServiceAddress::lists(&mut gateway.settings),
            _ => return Vec::new(),
        };
        let urls = lists.into_iter().flatten().filter_map(TargetSpec::url_mut);
        let urls = urls.map(|url| ServiceAddress {
            text: url.to_string(),
            host: url.host(),
            is_restricted: &mut url.is_restricted,
        });
        let recorders = recorders
            .into_iter()
            .flatten()
            .map(|recorder| ServiceAddress {
                text: recorder.target.to_string(),
                host: Some(recorder.target.host.clone()),
                is_restricted: &mut recorder.is_restricted,
            });
        urls.chain(recorders).collect()
    }

    fn lists(
        settings: &mut crate::Settings,
    ) -> (Vec<&mut Vec<TargetSpec>>, Option<&mut Vec<RecorderUri>>) {
        let has_recorders = !settings.recording.siprec.is_empty();
        (
            vec![
                &mut settings.delivery.targets,
                &mut settings.delivery.failover,
            ],
            has_recorders.then(|| &mut settings.rare.get_mut().recording.siprec),
        )
    }
}
