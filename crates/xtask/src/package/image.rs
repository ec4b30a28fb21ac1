//! An OCI image with the program, what it loads, and nothing else: no shell, no package manager. It runs as a user without
//! rights, on a read-only root (OCI image specification, version 1.0).

use std::fs;
use std::path::Path;

use super::{Release, copy, create, write};
use crate::shell::{self, Failure, Run};

/// The image's own user.
const USER: &str = "10001";

pub fn pack(release: &Release) -> Result<(), Failure> {
    let root = release.work.join("root");
    let layout = release.work.join("image");
    copy(&release.program, &root.join("usr/bin/banyan"))?;
    copy(
        &shell::root().join("deploy/node.toml"),
        &root.join("etc/banyan/node.toml"),
    )?;
    write(
        &root.join("etc/passwd"),
        &format!("banyan:x:{USER}:{USER}::/var/lib/banyan:/sbin/nologin\n"),
    )?;
    write(&root.join("etc/group"), &format!("banyan:x:{USER}:\n"))?;
    libraries(release, &root)?;
    create(&root.join("var/lib/banyan"))?;
    create(&root.join("tmp"))?;
    Run::new("sh")
        .args(["-c", CERTIFICATES, "sh"])
        .args([&root])
        .run()?;

    let blobs = layout.join("blobs/sha256");
    create(&blobs)?;
    let layer = release.work.join("layer.tar");
    Run::new("sh")
        .args(["-c", LAYER, "sh"])
        .args([&root, &layer])
        .args([&release.time, USER])
        .run()?;
    let diff_id = digest(&layer)?;
    Run::new("gzip").args(["-9nf"]).args([&layer]).run()?;
    let packed = release.work.join("layer.tar.gz");
    let layer = blob(&packed, &blobs)?;
    let config = release.work.join("config.json");
    write(&config, &describe(release, &diff_id)?)?;
    // Docker without the containerd store reads this file in place of `index.json`.
    write(
        &layout.join("manifest.json"),
        &format!(
            "[{{\"Config\":\"blobs/sha256/{}\",\"RepoTags\":[\"banyan:{}\"],\"Layers\":[\"blobs/sha256/{}\"]}}]",
            digest(&config)?,
            release.version,
            digest(&packed)?
        ),
    )?;
    let config = blob(&config, &blobs)?;
    let manifest = release.work.join("manifest.json");
    write(
        &manifest,
        &format!(
            "{{\"schemaVersion\":2,\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",\
         \"config\":{{\"mediaType\":\"application/vnd.oci.image.config.v1+json\",{config}}},\
         \"layers\":[{{\"mediaType\":\"application/vnd.oci.image.layer.v1.tar+gzip\",{layer}}}]}}"
        ),
    )?;
    let manifest = blob(&manifest, &blobs)?;
    write(
        &layout.join("oci-layout"),
        "{\"imageLayoutVersion\":\"1.0.0\"}",
    )?;
    write(
        &layout.join("index.json"),
        &format!(
            "{{\"schemaVersion\":2,\"manifests\":[{{\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",{manifest},\
         \"annotations\":{{\"org.opencontainers.image.ref.name\":\"banyan:{}\"}}}}]}}",
            release.version
        ),
    )?;
    let archive = release.out.join(format!(
        "banyan-{}-{}.oci.tar",
        release.version, release.architecture
    ));
    Run::new("sh")
        .args(["-c", ARCHIVE, "sh"])
        .args([&layout, &archive])
        .args([&release.time])
        .run()
}

/// The shared libraries that the program loads, with their licences.
fn libraries(release: &Release, root: &Path) -> Result<(), Failure> {
    let loaded = Run::new("ldd").args([&release.program]).read()?;
    for file in loaded
        .split_whitespace()
        .filter(|word| word.starts_with('/'))
    {
        copy(Path::new(file), &root.join(file.trim_start_matches('/')))?;
    }
    for package in ["libc6", "libgcc-s1", "ca-certificates"] {
        let terms = format!("usr/share/doc/{package}/copyright");
        copy(&Path::new("/").join(&terms), &root.join(&terms))?;
    }
    Ok(())
}

fn describe(release: &Release, diff_id: &str) -> Result<String, Failure> {
    let created = Run::new("date")
        .args([
            "--utc",
            "+%Y-%m-%dT%H:%M:%SZ",
            &format!("--date=@{}", release.time),
        ])
        .read()?;
    Ok(format!(
        "{{\"created\":\"{}\",\"architecture\":\"{}\",\"os\":\"linux\",\"config\":{{\"User\":\"{USER}:{USER}\",\
         \"Entrypoint\":[\"/usr/bin/banyan\"],\"Cmd\":[\"server\",\"--config\",\"/etc/banyan/node.toml\"],\
         \"WorkingDir\":\"/var/lib/banyan\",\"Volumes\":{{\"/var/lib/banyan\":{{}}}},\"StopSignal\":\"SIGTERM\",\
         \"Labels\":{{\"org.opencontainers.image.source\":\"{}\",\"org.opencontainers.image.licenses\":\"Apache-2.0 OR MIT\"}}}},\
         \"rootfs\":{{\"type\":\"layers\",\"diff_ids\":[\"sha256:{diff_id}\"]}}}}",
        created.trim(),
        release.architecture,
        release.home_page
    ))
}

/// Stores a file as a blob, and returns the digest and size fields of its descriptor.
fn blob(file: &Path, blobs: &Path) -> Result<String, Failure> {
    let digest = digest(file)?;
    let size = fs::metadata(file).map_err(Failure::file(file))?.len();
    copy(file, &blobs.join(&digest))?;
    Ok(format!("\"digest\":\"sha256:{digest}\",\"size\":{size}"))
}

fn digest(file: &Path) -> Result<String, Failure> {
    let output = Run::new("sha256sum").args([file]).read()?;
    Ok(output
        .split_whitespace()
        .next()
        .unwrap_or_default()
        .to_owned())
}

/// Only the CAs of Mozilla's programme: this machine may trust others.
const CERTIFICATES: &str = "mkdir -p \"$1/etc/ssl/certs\" && LC_ALL=C && \
                            cat /usr/share/ca-certificates/mozilla/*.crt > \"$1/etc/ssl/certs/ca-certificates.crt\"";

/// Root owns everything but the data directory.
const LAYER: &str = "cd \"$1\" && chmod -R u=rwX,go=rX . && chmod 1777 tmp && \
                     tar --format=gnu --sort=name --mtime=\"@$3\" --owner=0 --group=0 --numeric-owner --exclude=./var/lib/banyan -cf \"$2\" . && \
                     tar --format=gnu --mtime=\"@$3\" --owner=\"$4\" --group=\"$4\" --numeric-owner -rf \"$2\" ./var/lib/banyan";

const ARCHIVE: &str = "chmod -R u=rwX,go=rX \"$1\" && tar --format=gnu --sort=name --mtime=\"@$3\" --owner=0 --group=0 --numeric-owner -C \"$1\" -cf \"$2\" .";
