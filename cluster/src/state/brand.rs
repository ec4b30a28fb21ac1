//! The provider's brand. Since version 18.

use std::sync::Arc;

use super::digest::Mixer;
use crate::codec;
use crate::model::brand::Brand;

/// The brand with its digest. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct StoredBrand {
    brand: Arc<Brand>,
    /// 0 without a brand, as before version 18.
    digest: u64,
}

impl StoredBrand {
    pub(super) fn new(brand: Arc<Brand>) -> StoredBrand {
        if *brand == Brand::default() {
            return StoredBrand::default();
        }
        let mut bytes = Vec::new();
        codec::append(&brand, &mut bytes);
        let mut mixer = Mixer::new(b'B');
        mixer.bytes(&bytes);
        StoredBrand {
            brand,
            digest: mixer.finish(),
        }
    }

    pub(super) fn get(&self) -> &Arc<Brand> {
        &self.brand
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// The brand, unless it is empty.
    pub(super) fn row(&self) -> Option<Arc<Brand>> {
        (*self.brand != Brand::default()).then(|| self.brand.clone())
    }
}
