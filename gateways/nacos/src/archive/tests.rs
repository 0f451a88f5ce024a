use super::*;
use nacos_rules::config::About;
use serde_json::json;

fn pack(entries: &[(&str, &[u8])]) -> Vec<u8> {
    files::pack(&entries.iter().map(|&(path, bytes)| (path.to_owned(), bytes)).collect::<Vec<_>>()).unwrap()
}

fn head(group: &str, about: &About) -> Head {
    serde_json::from_value(json!({
        "config": { "group": group, "data_id": "订单.v1.yml" }, "about": about,
        "id": 1, "md5": "", "bytes": 1, "created_ms": 0, "modified_ms": 0, "revision": 0,
    }))
    .unwrap()
}

#[test]
fn both_formats_round_trip() {
    let legacy = About { kind: "yaml".into(), app: Some("null".into()), ..About::default() };
    let current =
        About { description: "a: \"\\\n\u{85}😀".into(), tags: Some("x,y".into()), ..legacy.clone() };
    let configs = ["1.10", "g"].map(|group| (head(group, &current), "\u{feff}a: 1\r\n".to_owned()));
    for (format, expected) in [(Format::Current, current), (Format::Legacy, legacy)] {
        let Contents { items, refused } = read(&write(&configs, format).unwrap(), "public").unwrap();
        assert_eq!((items.len(), refused), (2, Vec::new()));
        for (item, (head, content)) in items.into_iter().zip(&configs) {
            assert_eq!((&item.config, &item.content), (&head.config, content));
            assert_eq!(item.attributes.apply(&item.config.data_id, None), expected);
        }
    }
}

#[test]
fn export_refuses_what_the_format_cannot_represent() {
    for (head, expected) in [
        (head("..", &About::default()), "safe file name"),
        (head("g", &About { encrypted_data_key: "k".into(), ..About::default() }), "encrypted"),
        (head("g", &About { app: Some("a=b".into()), ..About::default() }), "legacy"),
    ] {
        let refusal = write(&[(head, "1".into())], Format::Legacy).unwrap_err();
        assert!(refusal.message.contains(expected), "{refusal}");
    }
}

#[test]
fn repacked_archive_is_read_and_unusable_files_are_refused_individually() {
    let metadata = "\u{feff}metadata:\r\n- {group: g, dataId: 1.10, appName: !!binary YQE=, desc: null}\r\n\
        - {group: g, dataId: cipher-a}\r\n- {group: g, dataId: gbk}\r\n- {group: g, dataId: list, desc: [a]}\r\n\
        - {group: g, dataId: missing}\r\n- text\r\n";
    let metadata: Vec<u8> = metadata.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let zip = pack(&[
        ("export/.metadata.yml", &metadata),
        ("__MACOSX/export/._g", b"x"),
        ("._export", b"x"),
        ("export/.git/config", b"x"),
        ("export/g/.DS_Store", b"x"),
        ("export\\g\\1.10", b"1"),
        ("export/g/cipher-a", b"1"),
        ("export/g/gbk", b"\xb6\xa9"),
        ("export/g/list", b"1"),
        ("export/g/other", b"1"),
        ("export/stray", b"1"),
    ]);
    let Contents { mut items, refused } = read(&zip, "dev").unwrap();
    let expected =
        ["encrypted", "UTF-8", "not text", "not listed", "GROUP/DATA_ID", "needs a group", "missing"];
    assert_eq!((items.len(), refused.len()), (1, expected.len()), "{refused:?}");
    assert!(refused.iter().zip(expected).all(|((_, reason), part)| reason.contains(part)), "{refused:?}");
    let stored = About { kind: "json".into(), description: "kept".into(), ..About::default() };
    let about = items.remove(0).attributes.apply("1.10", Some(stored.clone()));
    assert_eq!(about, About { app: Some("a\u{1}".into()), ..stored });
    assert_eq!(files::decode_path(b"./g\\\xb6\xa9\xb5\xa5"), "g/订单");
}

#[test]
fn stray_files_do_not_hide_the_enclosing_directory() {
    let listed = b"metadata: [{group: g, dataId: a}]";
    for strays in [
        [("e/.gitignore", &b"x"[..]), ("e/README.md", b"x")],
        [("e/.metadata.yml", listed), ("README.md", b"x")],
    ] {
        let Contents { items, refused } =
            read(&pack(&[strays[0], strays[1], ("e/g/a", b"1")]), "dev").unwrap();
        assert_eq!(Vec::from_iter(items.iter().map(|item| &*item.config.group)), ["g"], "{refused:?}");
        assert!(refused.iter().any(|(path, _)| path.contains("README.md")), "{refused:?}");
    }
}

#[test]
fn metadata_file_is_never_published() {
    let zip = pack(&[("notes.txt", b"x"), ("export/.metadata.yml", b"metadata: []"), ("g/a", b"1")]);
    let Contents { items, refused } = read(&zip, "dev").unwrap();
    assert_eq!(items.len(), 1);
    assert!(refused.iter().any(|(_, reason)| reason.contains("top of the archive")), "{refused:?}");
}

#[test]
fn unusable_archive_is_refused_with_its_cause() {
    // Overwrites a field of the central directory's entry.
    let patched = |offset: usize, value: u32| {
        let mut zip = pack(&[("g/a", b"content")]);
        let at = zip.windows(4).position(|bytes| bytes == b"PK\x01\x02").unwrap() + offset;
        zip[at..at + 4].copy_from_slice(&value.to_le_bytes());
        zip
    };
    let (checksum_offset, size_offset) = (16, 24);
    for (zip, expected) in [
        (b"text".to_vec(), "not a readable zip"),
        (patched(checksum_offset, 1), "not a readable zip"),
        (patched(size_offset, 1), "not a readable zip"),
        (patched(size_offset, 1 << 30), "is limited to"),
        (pack(&[("g/a", b"1"), ("./g/a", b"2")]), "twice"),
        (pack(&[(".DS_Store", b"1")]), "no configurations"),
        (pack(&[(".meta.yml", b"# note\r\nbad")]), "line 2"),
        (pack(&[(".metadata.yml", b"")]), "a list named metadata"),
        (pack(&[(".metadata.yml", b"a: &a [1]\nmetadata: *a")]), "alias in line 2"),
        (pack(&[(".metadata.yml", "- ".repeat(100).as_bytes())]), "levels"),
    ] {
        let refusal = read(&zip, "public").unwrap_err();
        assert!(refusal.message.contains(expected), "{expected}: {refusal}");
    }
}
