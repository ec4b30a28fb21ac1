//! The S3 client against a scripted server on loopback.

use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use tempfile::NamedTempFile;

use super::bucket::UPLOAD_PART_BYTES;
use super::{Bucket, BucketError, BucketSettings, Credentials, Store as _};
use crate::lock;

/// The status and the body for a request's head.
type ScriptedResponse = fn(&str) -> (u16, &'static str);

/// Answers each request by its head, which is in lower case.
struct Server {
    address: SocketAddr,
    heads: Arc<Mutex<Vec<String>>>,
    keys: NamedTempFile,
}

impl Server {
    fn start(answer: ScriptedResponse) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let heads: Arc<Mutex<Vec<String>>> = Arc::default();
        let seen = heads.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let head = read_request(&stream);
                let (status, body) = answer(&head);
                lock(&seen).push(head);
                let modified = "Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT";
                let fields = format!(
                    "ETag: \"1\"\r\n{modified}\r\nConnection: close\r\nContent-Length: {}",
                    body.len()
                );
                write!(stream, "HTTP/1.1 {status} S3\r\n{fields}\r\n\r\n{body}")
                    .expect("the client waits");
            }
        });
        let keys = NamedTempFile::new().expect("a file");
        std::fs::write(&keys, "first\nsecret\n").expect("a file");
        Server {
            address,
            heads,
            keys,
        }
    }

    fn bucket(&self, prefix: &str) -> Bucket {
        let url = format!("http://{}/calls", self.address);
        Bucket::new(
            &BucketSettings {
                prefix,
                ..settings(&url, &self.keys)
            },
            &[],
        )
        .expect("valid settings")
    }

    fn requests(&self) -> Vec<String> {
        let first_line = |head: &String| {
            head.split(" http/1.1")
                .next()
                .unwrap_or_default()
                .to_owned()
        };
        lock(&self.heads).iter().map(first_line).collect()
    }

    fn last_head(&self) -> String {
        lock(&self.heads).last().cloned().expect("a request")
    }
}

fn read_request(stream: &TcpStream) -> String {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while reader.read_line(&mut head).expect("a request") > 2 {}
    let head = head.to_lowercase();
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    std::io::copy(&mut reader.take(length.unwrap_or(0)), &mut std::io::sink()).expect("a body");
    head
}

fn settings<'a>(url: &'a str, keys: &'a NamedTempFile) -> BucketSettings<'a> {
    let credentials = Credentials::File(keys.path());
    BucketSettings {
        url,
        region: "eu-west-1",
        prefix: "",
        credentials,
        encryption: None,
        sends_checksum: None,
    }
}

#[test]
fn a_part_keeps_its_name_and_has_a_checksum() {
    let server = Server::start(|_| (200, ""));
    server
        .bucket("")
        .put("parts/a~b/1", &mut &b"data"[..], 4)
        .unwrap();
    assert_eq!(server.requests(), ["put /calls/parts/a~b/1"]);
    let field =
        "x-amz-checksum-sha256: Om6weQ85rIfJTzhWst0sXREOaBFgImGpqSPTuyOtyLc=".to_lowercase();
    assert!(
        server.last_head().contains(&field),
        "{}",
        server.last_head()
    );
}

#[test]
fn changed_keys_are_used_at_once_and_a_broken_file_is_ignored() {
    let server = Server::start(|_| (200, ""));
    let bucket = server.bucket("");
    for keys in ["second\nsecret\nsession\n", "third"] {
        std::fs::write(&server.keys, keys).unwrap();
        bucket.put("name", &mut &b""[..], 0).unwrap();
        let head = server.last_head();
        assert!(
            head.contains("credential=second/") && head.contains("x-amz-security-token: session"),
            "{head}"
        );
    }
}

#[test]
fn slow_down_is_repeated_and_an_error_has_only_its_code() {
    let server = Server::start(|_| {
        (
            503,
            "<Error><Code>SlowDown</Code><Token-0>session</Token-0></Error>",
        )
    });
    let error = server
        .bucket("")
        .put("name", &mut &b""[..], 0)
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("SlowDown") && !error.contains("session"),
        "{error}"
    );
    assert!(server.requests().len() > 1);
}

#[test]
fn a_long_file_is_a_multipart_upload_that_is_aborted_if_it_fails() {
    let server = Server::start(|head| match head {
        _ if head.contains("?uploads") => (200, "<Result><UploadId>7</UploadId></Result>"),
        _ if head.starts_with("put /calls/denied") => (403, ""),
        _ if head.starts_with("post") => (200, "<Result><ETag>1</ETag></Result>"),
        _ => (200, ""),
    });
    let bucket = server.bucket("");
    bucket
        .put("long", &mut std::io::repeat(1), UPLOAD_PART_BYTES + 1)
        .unwrap();
    assert!(
        bucket
            .put("denied", &mut std::io::repeat(1), UPLOAD_PART_BYTES + 1)
            .is_err()
    );
    let expected = [
        "post /calls/long?uploads=",
        "put /calls/long?partnumber=1&uploadid=7",
        "put /calls/long?partnumber=2&uploadid=7",
        "post /calls/long?uploadid=7",
        "post /calls/denied?uploads=",
        "put /calls/denied?partnumber=1&uploadid=7",
        "delete /calls/denied?uploadid=7",
    ];
    assert_eq!(server.requests(), expected);
}

#[test]
fn a_new_file_does_not_replace_an_object() {
    let server = Server::start(|head| match head {
        _ if head.contains("if-none-match: *") => {
            (412, "<Error><Code>PreconditionFailed</Code></Error>")
        }
        _ if head.contains("?uploads") => (200, "<Result><UploadId>7</UploadId></Result>"),
        _ => (200, ""),
    });
    for length in [1, UPLOAD_PART_BYTES + 1] {
        let error = server
            .bucket("")
            .create("name", &mut std::io::repeat(1), length)
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::AlreadyExists, "{error}");
    }
    assert_eq!(
        server.requests().last().unwrap(),
        "delete /calls/name?uploadid=7"
    );
}

#[test]
fn a_server_without_conditional_writes_is_asked_for_them_once() {
    let answers: [ScriptedResponse; 2] = [
        |head| {
            (
                if head.contains("if-none-match") {
                    501
                } else {
                    200
                },
                "",
            )
        },
        |head| {
            (
                if head.contains("if-none-match") {
                    400
                } else {
                    200
                },
                "",
            )
        },
    ];
    for answer in answers {
        let server = Server::start(answer);
        let bucket = server.bucket("");
        bucket.create("first", &mut &b"data"[..], 4).unwrap();
        assert!(
            server.last_head().contains("content-length: 4"),
            "{}",
            server.last_head()
        );
        bucket.create("second", &mut &b"data"[..], 4).unwrap();
        assert_eq!(
            server
                .requests()
                .iter()
                .filter(|request| request.ends_with("second"))
                .count(),
            1
        );
    }
}

fn reject_checksums(head: &str) -> (u16, &'static str) {
    match head {
        _ if head.contains("x-amz-checksum-sha256") => (501, ""),
        _ if head.contains("?uploads") => (200, "<Result><UploadId>7</UploadId></Result>"),
        _ if head.starts_with("post") => (200, "<Result><ETag>1</ETag></Result>"),
        _ => (200, ""),
    }
}

#[test]
fn a_server_that_rejects_checksums_gets_none_unless_the_setting_demands_them() {
    let server = Server::start(reject_checksums);
    let bucket = server.bucket("");
    bucket.create("first", &mut &b"data"[..], 4).unwrap();
    assert!(server.last_head().contains("if-none-match"));
    let before = server.requests().len();
    bucket.put("second", &mut &b"data"[..], 4).unwrap();
    assert_eq!(server.requests()[before..], ["put /calls/second"]);

    let url = format!("http://{}/calls", server.address);
    let demanding = BucketSettings {
        sends_checksum: Some(true),
        ..settings(&url, &server.keys)
    };
    let bucket = Bucket::new(&demanding, &[]).unwrap();
    assert!(bucket.put("third", &mut &b"data"[..], 4).is_err());
}

#[test]
fn a_long_file_whose_checksums_are_rejected_is_stored_at_the_next_attempt() {
    let server = Server::start(reject_checksums);
    let bucket = server.bucket("");
    let put = || bucket.put("long", &mut std::io::repeat(1), UPLOAD_PART_BYTES + 1);
    assert!(put().is_err());
    put().unwrap();
}

#[test]
fn a_damaged_upload_is_not_repeated_without_its_checksum() {
    let server = Server::start(|_| (400, "<Error><Code>BadDigest</Code></Error>"));
    assert!(server.bucket("").put("name", &mut &b"data"[..], 4).is_err());
    assert_eq!(server.requests(), ["put /calls/name"]);
}

#[test]
fn a_locked_object_is_permission_denied() {
    let server = Server::start(|head| {
        (
            if head.starts_with("delete /calls/a") {
                403
            } else {
                409
            },
            "",
        )
    });
    for name in ["a", "b"] {
        assert_eq!(
            server.bucket("").delete(name).unwrap_err().kind(),
            ErrorKind::PermissionDenied
        );
    }
}

#[test]
fn a_scan_starts_after_a_name_and_follows_pages_up_to_its_limit() {
    const FIRST: &str = "<ListBucketResult><NextContinuationToken>2</NextContinuationToken><Contents><Key>own/d/b</Key>\
        <Size>1</Size><LastModified>1970-01-01T00:00:07Z</LastModified></Contents></ListBucketResult>";
    const SECOND: &str = "<ListBucketResult><NextContinuationToken>3</NextContinuationToken><Contents><Key>own/d/c/e</Key>\
        <Size>5</Size><LastModified>1970-01-01T00:00:09Z</LastModified></Contents></ListBucketResult>";
    let server = Server::start(|head| {
        (
            200,
            if head.contains("continuation-token=2") {
                SECOND
            } else {
                FIRST
            },
        )
    });
    let objects = server.bucket("own").scan("d/", "d/a", 2).unwrap();
    let found: Vec<_> = objects
        .iter()
        .map(|object| (&*object.name, object.length, object.modified.0))
        .collect();
    assert_eq!(found, [("d/b", 1, 7_000), ("d/c/e", 5, 9_000)]);
    assert_eq!(
        server.requests()[0],
        "get /calls?list-type=2&prefix=own%2fd%2f&start-after=own%2fd%2fa&max-keys=2"
    );
    assert_eq!(server.requests().len(), 2);
}

#[test]
fn a_listing_lacks_the_prefix() {
    const LISTING: &str = "<ListBucketResult><CommonPrefixes><Prefix>our/own/parts/a~b/</Prefix></CommonPrefixes><Contents>\
        <Key>our/own/parts/c</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>";
    let server = Server::start(|_| (200, LISTING));
    assert_eq!(
        server.bucket("/our/own/").list("parts/").unwrap(),
        ["parts/c", "parts/a~b/"]
    );
    assert!(
        server.requests()[0].contains("prefix=our%2fown%2fparts%2f"),
        "{:?}",
        server.requests()
    );
}

#[test]
fn objects_are_deleted_one_by_one_where_the_server_lacks_delete_objects() {
    let server = Server::start(|head| {
        if head.starts_with("post") {
            (501, "")
        } else {
            (200, "")
        }
    });
    server
        .bucket("")
        .delete_all(&["a".to_owned(), "b".to_owned()])
        .unwrap();
    assert_eq!(
        server.requests()[1..],
        ["delete /calls/a", "delete /calls/b"]
    );
}

#[test]
fn a_url_names_its_bucket_in_the_path_or_in_the_host() {
    let keys = NamedTempFile::new().unwrap();
    std::fs::write(&keys, "first secret").unwrap();
    for url in [
        "https://s3.example/calls/",
        "https://s3.example/below/calls",
        "https://calls.s3.example",
    ] {
        let bucket = Bucket::new(&settings(url, &keys), &[]).unwrap();
        assert_eq!(bucket.client.to_string(), "AmazonS3(calls)", "{url}");
    }
    for url in [
        "calls",
        "s3://calls",
        "https://calls",
        "http://192.0.2.1:9000",
        "https://s3.example/a b",
    ] {
        assert!(
            matches!(
                Bucket::new(&settings(url, &keys), &[]),
                Err(BucketError::Url)
            ),
            "{url}"
        );
    }
}

#[test]
fn a_url_names_a_folder_in_a_bucket_or_a_bucket_behind_a_proxy() {
    let server = Server::start(|head| match head {
        _ if head.starts_with("get /calls?") && head.contains("prefix=site%2fown%2f") => (
            200,
            "<R><CommonPrefixes><Prefix>site/own/.banyan/files/</Prefix></CommonPrefixes></R>",
        ),
        _ if head.starts_with("get /proxy/calls?") => (
            200,
            "<R><CommonPrefixes><Prefix>own/.banyan/files/</Prefix></CommonPrefixes></R>",
        ),
        _ => (404, ""),
    });
    for path in ["calls/site", "proxy/calls"] {
        let url = format!("http://{}/{path}", server.address);
        let settings = BucketSettings {
            prefix: "own",
            ..settings(&url, &server.keys)
        };
        let bucket = Bucket::new(&settings, &[]).unwrap();
        assert_eq!(bucket.list(".banyan/").unwrap(), [".banyan/files/"]);
        assert_eq!(bucket.length("a").unwrap(), None);
        assert!(
            server
                .last_head()
                .starts_with(&format!("head /{path}/own/a "))
        );
    }
}

#[test]
fn a_listing_skips_keys_that_are_no_paths() {
    let server = Server::start(|_| {
        let mut listing = String::new();
        for key in [
            ".", "a/../b", "/a", "a/", "a//b", "a&#x1;", "a\tb", "", "r&amp;d",
        ] {
            listing += &format!(
                "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>\
                 <CommonPrefixes><Prefix>{key}/</Prefix></CommonPrefixes>"
            );
        }
        (200, &*format!("<R>{listing}</R>").leak())
    });
    assert_eq!(server.bucket("").list("").unwrap(), ["r&d", "r&d/"]);
    let found = server
        .bucket("")
        .find("", &["a".to_owned(), "r&d".to_owned()]);
    assert_eq!(found.unwrap().len(), 1);
}

#[test]
fn one_rejection_turns_off_neither_conditions_nor_checksums() {
    static REQUESTS: Mutex<u32> = Mutex::new(0);
    let server = Server::start(|_| {
        let mut requests = lock(&REQUESTS);
        *requests += 1;
        (if *requests % 2 == 1 { 400 } else { 200 }, "")
    });
    let bucket = server.bucket("");
    bucket.put("first", &mut &b"data"[..], 4).unwrap();
    bucket.create("second", &mut &b"data"[..], 4).unwrap();
    let head = server.last_head();
    assert!(
        head.contains("if-none-match") && head.contains("x-amz-checksum"),
        "{head}"
    );
}

#[test]
fn a_bucket_that_demands_conditional_writes_gets_them() {
    let server = Server::start(|head| match head {
        _ if head.contains("?uploads") => (200, "<Result><UploadId>7</UploadId></Result>"),
        _ if head.contains("?partnumber") => (200, ""),
        _ if head.contains("if-none-match: *") => (200, "<Result><ETag>1</ETag></Result>"),
        _ => (403, ""),
    });
    for length in [1, UPLOAD_PART_BYTES + 1] {
        server
            .bucket("")
            .put("name", &mut std::io::repeat(1), length)
            .unwrap();
    }
}

#[test]
fn a_locked_object_does_not_split_a_batch_of_deletions() {
    let server = Server::start(|_| {
        (
            200,
            "<DeleteResult><Error><Key>7</Key><Code>AccessDenied</Code><Message>locked</Message></Error></DeleteResult>",
        )
    });
    let names: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
    let left = server.bucket("").delete_all(&names).unwrap_err();
    assert_eq!(
        (left.count, left.error.kind()),
        (1, ErrorKind::PermissionDenied)
    );
    assert_eq!(server.requests(), ["post /calls?delete"]);
}

#[test]
fn the_replaced_versions_of_a_file_are_read_if_the_server_lists_them() {
    const VERSIONS: &str = "<ListVersionsResult>
        <Version><Key>own/a</Key><VersionId>v3</VersionId><IsLatest>true</IsLatest>
            <LastModified>1970-01-01T00:00:09.000Z</LastModified><Size>6</Size></Version>
        <DeleteMarker><Key>own/a</Key><VersionId>v2</VersionId></DeleteMarker>
        <Version><Key>own/a</Key><VersionId>v1</VersionId><IsLatest>false</IsLatest>
            <LastModified>1970-01-01T00:00:07.250Z</LastModified><Size>3</Size></Version>
        <Version><Key>own/a.txt</Key><VersionId>v0</VersionId><IsLatest>false</IsLatest>
            <LastModified>1970-01-01T00:00:01.000Z</LastModified><Size>3</Size></Version>
        </ListVersionsResult>";
    let server = Server::start(|head| match head {
        _ if head.starts_with("get /calls?prefix=own%2fa&versions") => (200, VERSIONS),
        _ if head.starts_with("get /calls/own/a?versionid=v1 ") => (200, "abc"),
        _ if head.contains("ignored") => (200, "<ListBucketResult></ListBucketResult>"),
        _ if head.contains("busy") => (503, ""),
        _ => (403, "<Error><Code>AccessDenied</Code></Error>"),
    });
    let playback = crate::Playback::new(Arc::new(server.bucket("own")));
    let found = playback.earlier_checksums("a").unwrap().unwrap();
    let [(version, checksum)] = &found[..] else {
        panic!("{found:?}")
    };
    assert_eq!((&*version.id, version.modified.0), ("v1", 7_250));
    // The first example of FIPS 180-2.
    assert!(checksum.to_string().starts_with("ba7816bf8f01cfea"));
    assert_eq!(playback.earlier_checksums("ignored").unwrap(), None);
    assert_eq!(playback.earlier_checksums("denied").unwrap(), None);
    assert!(playback.earlier_checksums("busy").is_err());
}
