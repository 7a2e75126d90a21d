//! [`Objects`] in a directory, and before a server that plays S3.

use ottla_net::transport::{Listener, Stream, TcpTransport, accept};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::*;

fn objects_with(settings: &[String]) -> Objects {
    let loaded = ottla_settings::load(None, settings).unwrap();
    Objects::new(&loaded.broker.bucket, None, Arc::new(TcpTransport)).unwrap()
}

fn objects_in(directory: &std::path::Path) -> Objects {
    objects_with(&[format!("bucket.url=file://{}", directory.display())])
}

fn unwatched() -> Progress {
    Progress::default()
}

async fn listed(store: &Objects, after: Option<&str>) -> Vec<(String, u64)> {
    let mut listed = Vec::new();
    store.list("a", after, &mut |key, size| listed.push((key.to_owned(), size))).await.unwrap();
    listed
}

#[tokio::test]
async fn a_directory_is_created_by_its_first_object_which_is_never_overwritten() {
    let parent = tempfile::tempdir().unwrap();
    let directory = parent.path().join("100% Bäckup #1");
    let store = objects_in(&directory);
    assert_eq!(listed(&store, None).await, []);
    assert!(!directory.exists());

    store.create("a/1", vec!["he".into(), "llo".into()], unwatched()).await.unwrap();
    store.create("a/2", Vec::new(), unwatched()).await.unwrap();
    assert!(directory.join("a/1").exists());
    assert_eq!(store.create("a/1", Vec::new(), unwatched()).await, Err(StoreError::Exists));
    assert_eq!(store.get("a/1", Some(3..99), unwatched()).await, Ok("lo".into()));
    assert_eq!(store.get("a/2", Some(0..99), unwatched()).await, Ok(Bytes::new()));
    assert_eq!(listed(&store, Some("a/1")).await, [("a/2".to_owned(), 0)]);

    store.delete(&["a/0".to_owned(), "a/1".to_owned()]).await.unwrap();
    assert_eq!(store.get("a/1", None, unwatched()).await, Err(StoreError::NotFound));
}

#[tokio::test]
async fn a_disk_that_is_not_mounted_gets_no_objects() {
    let parent = tempfile::tempdir().unwrap();
    let created = objects_in(&parent.path().join("disk/backup")).create("a/1", Vec::new(), unwatched()).await;
    assert!(matches!(created, Err(StoreError::Denied(message)) if message.ends_with("disk does not exist")));
}

/// A server that gives the responses of a test, on one connection at a time.
struct Server {
    listener: Box<dyn Listener>,
    connection: Option<BufReader<Box<dyn Stream>>>,
}

impl Server {
    fn new() -> Server {
        Server { listener: TcpTransport.bind(([127, 0, 0, 1], 0).into()).unwrap(), connection: None }
    }

    fn settings(&self, secret: &str) -> Vec<String> {
        vec![
            "bucket.url=s3://b/p".to_owned(),
            format!("bucket.endpoint=http://{}", self.listener.local_address()),
            format!("bucket.access.key.id=id-of-{secret}"),
            format!("bucket.secret.access.key={secret}"),
        ]
    }

    /// Returns the head of the next request, in lower case. Waits for ever if that comes on another connection.
    async fn read_head(&mut self) -> String {
        if self.connection.is_none() {
            self.connection = Some(BufReader::new(accept(&mut *self.listener).await.unwrap()));
        }
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(self.connection.as_mut().unwrap().read_line(&mut head).await.unwrap(), 0);
        }
        head.to_lowercase()
    }

    async fn write(&mut self, status: u16, body: &str) {
        let response = format!("HTTP/1.1 {status} X\r\nETag: \"1\"\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        self.connection.as_mut().unwrap().write_all(response.as_bytes()).await.unwrap();
    }

    /// Responds to the request of `call`. Returns its outcome, and the head of the request.
    async fn serve<T>(&mut self, status: u16, body: &str, call: impl Future<Output = T>) -> (T, String) {
        let respond = async {
            let head = self.read_head().await;
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap_or("0");
            let mut content = vec![0; length.parse().unwrap()];
            self.connection.as_mut().unwrap().read_exact(&mut content).await.unwrap();
            self.write(status, body).await;
            head
        };
        timer::timeout(Duration::from_secs(60), async { tokio::join!(call, respond) }).await.unwrap()
    }
}

fn error_of(code: &str) -> String {
    format!("<Error><Key>p/a</Key><Code>{code}</Code><Message>Its words</Message></Error>")
}

#[tokio::test]
async fn uploads_have_a_checksum_and_share_a_connection() {
    let mut server = Server::new();
    let store = objects_with(&server.settings("hunter2"));

    for _ in 0..3 {
        let (created, head) =
            server.serve(200, "", store.create("a", vec!["1234".into(), "56789".into()], unwatched())).await;
        assert_eq!(created, Ok(()));
        assert!(head.contains(&"x-amz-checksum-crc64nvme: rosUhgp5mIg=".to_lowercase()), "{head}");
    }
}

#[tokio::test]
async fn a_store_that_does_not_know_the_checksum_gets_none() {
    let mut server = Server::new();
    let store = objects_with(&server.settings("hunter2"));
    let unknown = "<Code>InvalidArgument</Code><Message>Unsupported header 'x-amz-checksum-crc64nvme'</Message>";
    let (created, _) = server.serve(400, unknown, store.create("a", Vec::new(), unwatched())).await;
    assert!(matches!(created, Err(StoreError::Failed(_))), "{created:?}");

    // The new client has connections of its own.
    server.connection = None;
    let (created, head) = server.serve(400, unknown, store.create("a", Vec::new(), unwatched())).await;
    assert!(!head.contains("checksum"), "{head}");
    assert!(matches!(created, Err(StoreError::Denied(_))), "{created:?}");
}

#[tokio::test]
async fn uploads_and_downloads_report_their_progress() {
    let mut server = Server::new();
    let store = objects_with(&server.settings("hunter2"));
    let [upload, download] = <[Progress; 2]>::default();

    server.serve(200, "", store.create("a", Vec::new(), upload.clone())).await.0.unwrap();
    server.serve(404, "", store.get("a", None, download.clone())).await.0.unwrap_err();
    assert!(upload.moved_at().is_some());
    assert!(download.moved_at().is_some());
}

#[tokio::test]
async fn a_rejection_is_passing_or_lasting_and_has_the_words_of_the_store() {
    let mut server = Server::new();
    let store = objects_with(&server.settings("hunter2"));

    for (status, code, expected) in [
        (412, "PreconditionFailed", "Exists"),
        (409, "BlobAlreadyExists", "Exists"),
        (409, "ConditionalRequestConflict", "Failed(\"the response is 409 Conflict"),
        (507, "XMinioStorageFull", "Full(\"507"),
        (301, "PermanentRedirect", "Denied(\"check bucket.region"),
        (400, "Invalid", "Denied(\"the store rejects the request (400 Bad Request, Invalid: Its words)"),
    ] {
        let (created, _) =
            server.serve(status, &error_of(code), store.create("a", vec!["x".into()], unwatched())).await;
        let shown = format!("{:?}", created.unwrap_err());
        assert!(shown.starts_with(expected), "{shown}");
    }

    let (read, _) = server.serve(404, &error_of("NoSuchKey"), store.get("a", None, unwatched())).await;
    assert_eq!(read, Err(StoreError::NotFound));
    let (read, _) = server.serve(404, &error_of("NoSuchBucket"), store.get("a", None, unwatched())).await;
    assert!(matches!(read, Err(StoreError::Denied(_))), "{read:?}");

    let by_key = format!("<DeleteResult>{}</DeleteResult>", error_of("AccessDenied"));
    let (deleted, _) = server.serve(200, &by_key, store.delete(&["a".to_owned()])).await;
    assert!(matches!(deleted, Err(StoreError::Denied(message)) if message.ends_with("(AccessDenied: Its words)")));
}

#[tokio::test]
async fn a_rejection_before_the_end_of_an_upload_is_read() {
    let mut server = Server::new();
    let store = objects_with(&server.settings("hunter2"));
    let reject = async {
        server.read_head().await;
        server.write(413, "").await;
        server.connection = None;
    };

    let (created, ()) = tokio::join!(store.create("a", vec![vec![0; 16 << 20].into()], unwatched()), reject);
    assert!(matches!(&created, Err(StoreError::Denied(message)) if message.contains("too large")), "{created:?}");
}

#[tokio::test]
async fn a_changed_key_is_read_again_unless_it_is_for_another_store() {
    let mut server = Server::new();
    let at_start = ottla_settings::load(None, &server.settings("first")).unwrap().broker.bucket;

    for (current, expected) in [(server.settings("second"), "second"), (Server::new().settings("second"), "first")] {
        let reader = ConfigurationReader(Arc::new(move || ottla_settings::load(None, &current).ok()));
        let store = Objects::new(&at_start, Some(reader), Arc::new(TcpTransport)).unwrap();
        assert!(store.reload().await);

        server.connection = None;
        let (_, head) = server.serve(200, "", store.create("a", Vec::new(), unwatched())).await;
        assert!(head.contains(&format!("credential=id-of-{expected}/")), "{head}");
    }
}
