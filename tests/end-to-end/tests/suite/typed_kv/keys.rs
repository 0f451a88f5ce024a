//! Test cases for the typed `kv` client: single keys, lists, scans and large values.

use super::{Fixture, HOUR};
use futures::{StreamExt, TryStreamExt};
use quorate_client::kv::{Batch, CompareAndPut, Error, Kv, Scan};
use quorate_end_to_end::wait;
use std::time::Duration;

pub(super) async fn single_keys_in_a_hashed_group(fixture: &Fixture) {
    let kv = Kv::new(fixture.create("test/hashed", "kv", "--hashed 1"));
    assert!(!kv.compare_and_put("k", Some(b""), Some(b"1")).await.unwrap());
    assert_eq!(kv.put_if_absent("k", "").await.unwrap(), None);
    assert_eq!(kv.put_if_absent("k", "1").await.unwrap().unwrap(), "");
    assert!(!kv.compare_and_put("k", None, Some(b"1")).await.unwrap());
    assert!(kv.compare_and_put("k", Some(b""), Some(b"1")).await.unwrap());
    assert_eq!(kv.allocate("k", 10).await.unwrap(), 1..=10);
    // Within one entry, the plugin caches whether any key has a deadline.
    assert!(kv.batch(Batch::new().put_expiring("k", "0", HOUR).put("k", "1")).await.unwrap());
    assert_eq!(kv.expires_at_ms("k").await.unwrap(), None);
    assert!(kv.expire("k", HOUR).await.unwrap());
    let deadline = kv.expires_at_ms("k").await.unwrap().unwrap();

    fixture.run("group split test/hashed --at k");
    kv.merge("k", "2").await.unwrap();
    assert_eq!(kv.expires_at_ms("k").await.unwrap(), Some(deadline));
    assert!(kv.persist("k").await.unwrap());
    assert_eq!(kv.expires_at_ms("k").await.unwrap(), None);
    assert_eq!(kv.get_and_put("k", "3").await.unwrap().unwrap(), "1,2");
    assert_eq!(kv.multi_get(&["a", "k", "z"]).await.unwrap(), [None, Some("3".into()), None]);
    assert!(kv.compare_and_put("k", Some(b"3"), None).await.unwrap());
    assert!(!kv.contains_key("k").await.unwrap());
    assert_eq!(kv.last_allocated("k").await.unwrap(), 10);
    kv.reset_sequence("k").await.unwrap();
    assert_eq!(kv.allocate("k", 1).await.unwrap(), 1..=1);
    assert!(kv.scan(Scan::all()).await.unwrap_err().to_string().contains("hashed"));

    kv.put_expiring("k", "4", Duration::from_millis(1)).await.unwrap();
    wait::until("the key expires", async || {
        kv.get("k").await.unwrap().map_or(Ok(()), |_| Err("the key still exists".into()))
    })
    .await;
}

pub(super) async fn lists_and_scans(fixture: &Fixture) {
    let kv = Kv::new(fixture.create("test/ordered", "kv", ""));
    let keys: Vec<_> = (0..=u8::MAX).flat_map(|byte| [vec![byte], vec![byte; 2]]).collect();
    let pairs: Vec<_> = keys.iter().map(|key| (key, key)).collect();
    let scanned = async |scan: Scan| -> Vec<_> {
        kv.scan(scan).await.unwrap().into_iter().map(|(_, value)| value).collect()
    };
    assert_eq!(kv.get("a").await.unwrap(), None);
    fixture.run("group shard test/ordered");
    fixture.run("group split test/ordered --at m");
    // The cached map is outdated, so the lower range must skip the upper keys.
    kv.put_all(&pairs).await.unwrap();
    fixture.run("group split test/ordered --at t");
    assert_eq!(kv.multi_get(&keys).await.unwrap().into_iter().flatten().collect::<Vec<_>>(), keys);
    assert_eq!(scanned(Scan::all().page_size(100)).await, keys);
    assert_eq!(scanned(Scan::prefix([u8::MAX])).await, keys[510..]);
    assert_eq!(scanned(Scan::between("ll", "n").reversed().page_size(1)).await, ["mm", "m", "ll"]);

    let crossing = kv.batch(Batch::new().delete("a").delete("z")).await;
    assert!(matches!(crossing, Err(Error::BatchCrossesRanges(_))), "{crossing:?}");
    let writes = [(b"a", b"a"), (b"y", b"y"), (b"z", b"?")].map(|(key, expected)| CompareAndPut {
        key,
        expected: Some(expected),
        update: Some(b"new"),
    });
    assert_eq!(kv.compare_and_put_all(&writes).await.unwrap(), [true, false, false]);
    assert_eq!(kv.multi_get(&["a", "y"]).await.unwrap(), [Some("new".into()), Some("y".into())]);
    let partial = kv.delete_all(&["", "zero"]).await;
    assert!(
        matches!(&partial, Err(Error::Partial { applied, .. }) if *applied == [false, true]),
        "{partial:?}"
    );

    let mut descending = kv.iter(Scan::all().reversed().keys_only().page_size(100)).map_ok(|(key, _)| key);
    assert_eq!(descending.next().await.unwrap().unwrap(), keys[511]);
    fixture.run("group merge test/ordered --at m");
    let rest: Vec<_> = descending.by_ref().try_collect().await.unwrap();
    assert!(rest.iter().rev().eq(&keys[..511]), "{rest:?}");
    assert!(descending.next().await.is_none());

    kv.delete_range(&keys[1], &keys[511]).await.unwrap();
    kv.delete(&keys[0]).await.unwrap();
    assert_eq!(scanned(Scan::all()).await, keys[511..]);
}

/// Quoting quadruples these values, so two of them exceed the limits of both a command and a reply.
pub(super) async fn large_binary_values(fixture: &Fixture) {
    let (kv, value) = (Kv::new(fixture.create("test/large", "kv", "")), vec![0_u8; 1_000_000]);
    kv.put_all(&[("a", &value), ("b", &value)]).await.unwrap();
    assert!(kv.multi_get(&["a", "b"]).await.unwrap().iter().flatten().eq([&value; 2]));
    assert!(kv.scan(Scan::all()).await.unwrap().iter().map(|(_, found)| found).eq([&value; 2]));
}
