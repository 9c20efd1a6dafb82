//! Kills processes during `store`. An acknowledged write must survive.

use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

use super::{Fixture, assert_success, object};

const ROUNDS: u64 = 1;
/// The number of host names to store tokens for. Each has its own concurrent writer, so that killed
/// processes also leave locks behind for the other writers.
const HOSTS: u64 = 4;
const STORES: u64 = 25;
/// A writer continues after [`STORES`] until this many writes were acknowledged and this many were
/// killed, because the machine's speed can change.
const OF_EACH: u64 = 2;

/// The maximum delay before a kill, in seconds. It adapts so that about half of the processes exit
/// on their own, and the kills hit every phase of a call.
struct KillDelay(f64);

impl KillDelay {
    fn sample(&self, seed: u64) -> Duration {
        let part = RandomState::new().hash_one(seed) % 1000;
        Duration::from_secs_f64(self.0 * part as f64 / 1000.0)
    }

    fn adapt(&mut self, succeeded: bool) {
        self.0 *= if succeeded { 1.0 / 1.2 } else { 1.2 };
    }
}

/// Runs `store` and kills it after `delay`. Returns whether it acknowledged the write by exiting
/// successfully first.
fn store(fixture: &Fixture, host: &str, object: &str, delay: Duration) -> bool {
    let mut child = fixture
        .command(&["store", host])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let mut stdin = child.stdin.take().expect("stdin");
    stdin
        .write_all(object.as_bytes())
        .expect("the object fits in the pipe");
    drop(stdin);
    thread::sleep(delay);
    child.kill().expect("kill");
    let output = child.wait_with_output().expect("the process ends");
    let stderr = String::from_utf8_lossy(&output.stderr);
    match output.status.code() {
        Some(0) => true,
        None => false,
        Some(code) => panic!("{host}: exit code {code}: {stderr}"),
    }
}

/// Stores repeatedly for one host. Returns the objects that `get` may return afterwards.
fn writer(fixture: &Fixture, host: &str, mut delay: KillDelay) -> Vec<String> {
    let mut possible = vec!["{}".to_owned()];
    let mut acknowledged = 0;
    for number in 0..10 * STORES {
        if number >= STORES && acknowledged >= OF_EACH && number - acknowledged >= OF_EACH {
            return possible;
        }
        // Some objects span several database pages.
        let length = if number % 5 == 0 { 2_000 } else { 2 };
        let object = object(&format!("{host}-{number}-").repeat(length));
        let succeeded = store(fixture, host, &object, delay.sample(number));
        delay.adapt(succeeded);
        if succeeded {
            possible.clear();
            acknowledged += 1;
        }
        possible.push(object);
    }
    panic!("{host}: too few of one outcome, with {acknowledged} acknowledged writes");
}

#[test]
#[ignore = "slow: `make test-all`"]
fn acknowledged_writes_survive_a_kill_at_any_time() {
    // The maximum kill delay is initially twice the duration of one `store`, because
    // concurrent writers slow each other down.
    let measure = || {
        let start = Instant::now();
        Fixture::with_storage().store_token("example.com");
        start.elapsed().as_secs_f64()
    };
    // The first call may have to compile the component.
    let delay = 2.0 * measure().min(measure());
    for round in 0..ROUNDS {
        let fixture = Fixture::with_storage();
        let hosts: Vec<_> = (0..HOSTS)
            .map(|host| format!("h{host}.r{round}.example"))
            .collect();
        let results: Vec<_> = thread::scope(|scope| {
            let writers: Vec<_> = hosts
                .iter()
                .map(|host| scope.spawn(|| writer(&fixture, host, KillDelay(delay))))
                .collect();
            let results = writers.into_iter();
            results
                .map(|handle| handle.join().expect("writer"))
                .collect()
        });
        for (host, possible) in hosts.iter().zip(results) {
            let output = fixture.get(host);
            assert_eq!(
                (output.code, output.stderr.as_str()),
                (Some(0), ""),
                "{host}"
            );
            let output = output.stdout.trim_end();
            assert!(
                possible.iter().any(|object| object == output),
                "{host} lost an acknowledged write; it has {:.40}",
                output
            );
        }
        fixture.store_token("after.example");
        assert_success(&fixture.get("after.example"), &super::token_output());
    }
}
