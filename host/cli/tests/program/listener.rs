//! A server on loopback that records each request, and always sends the same response.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread::{self, JoinHandle};

pub(crate) struct Listener {
    pub(crate) authority: String,
    requests: JoinHandle<Vec<Vec<u8>>>,
}

impl Listener {
    pub(crate) fn start(response: String) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let authority = listener.local_addr().expect("address").to_string();
        let requests = thread::spawn(move || {
            let mut requests = Vec::new();
            loop {
                let (mut connection, _) = listener.accept().expect("connection");
                let mut request = vec![0; 4096];
                let length = connection.read(&mut request).expect("read a request");
                request.truncate(length);
                if request == b"end" {
                    return requests;
                }
                requests.push(request);
                connection
                    .write_all(response.as_bytes())
                    .expect("write the response");
            }
        });
        Self {
            authority,
            requests,
        }
    }

    /// Stops the server, and returns the first bytes of each connection.
    pub(crate) fn finish(self) -> Vec<Vec<u8>> {
        let mut connection = TcpStream::connect(self.authority).expect("connect");
        connection.write_all(b"end").expect("write");
        self.requests.join().expect("the listener thread")
    }
}
