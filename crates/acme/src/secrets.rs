//! The account and the certificate's key, which are shared encrypted under the cluster's secret.

use cluster::SharedCertificate;
use node::NodeHandle;

/// The names that the ciphertexts are bound to.
pub(crate) const OWNER: &str = "acme";
pub(crate) const ACCOUNT: &str = "account";
pub(crate) const KEY: &str = "key";

/// Whether there is a certificate whose key this node can't decrypt. An unreadable account is replaced at the next order.
pub fn has_unreadable_key(node: &NodeHandle, shared: &SharedCertificate) -> bool {
    !shared.chain.is_empty() && node.unseal(OWNER, KEY, &shared.key).is_none()
}

/// The shared state as it is to be stored under this node's primary secret; `None` if nothing needs the secondary one.
pub fn reencrypted(node: &NodeHandle, shared: &SharedCertificate) -> Option<SharedCertificate> {
    let mut new = shared.clone();
    for (what, sealed) in [(ACCOUNT, &mut new.account), (KEY, &mut new.key)] {
        if let Some(clear) = node.unseal(OWNER, what, sealed) {
            *sealed = node.seal(OWNER, what, &clear);
        }
    }
    (new != *shared).then_some(new)
}
