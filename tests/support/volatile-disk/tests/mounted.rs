//! Tests of the mounted disk through ordinary file system calls.

use quorate_volatile_disk::{Loss, LostChanges, VolatileDisk};
use std::{
    fs::{self, File},
    io::{Read, Seek, SeekFrom, Write},
    os::unix::fs::FileExt,
};

#[test]
fn only_synced_data_survives_power_cut() {
    let mut disk = match VolatileDisk::mount() {
        Ok(disk) => disk,
        Err(error) => return quorate_skip::report_skipped("mounting a file system", &error.to_string()),
    };
    let directory = disk.path().join("folder");
    fs::create_dir(&directory).expect("created");
    // More entries than fit in one `READDIR` reply.
    for number in 0..300 {
        fs::write(directory.join(format!("file-{number}")), [1; 100]).expect("written");
    }
    fs::remove_file(directory.join("file-7")).expect("removed");
    fs::rename(directory.join("file-8"), directory.join("file-9")).expect("renamed");
    fs::hard_link(directory.join("file-10"), directory.join("linked")).expect("linked");
    assert_eq!(fs::read_dir(&directory).expect("listed").count(), 299);

    let path = directory.join("long");
    let mut file = File::options().read(true).write(true).create_new(true).open(&path).expect("created");
    let long: Vec<u8> = (0..3 << 20).map(|offset: u32| offset.to_le_bytes()[1]).collect();
    file.write_all(&long).expect("written");
    file.seek(SeekFrom::Start(0)).expect("rewound");
    let mut read = Vec::new();
    file.read_to_end(&mut read).expect("read");
    assert!(read == long);
    file.sync_all().expect("synced");
    file.write_all_at(&[255; 5000], 10).expect("written");
    for synced in [disk.path(), &directory] {
        File::open(synced).and_then(|directory| directory.sync_all()).expect("synced");
    }
    fs::write(directory.join("late"), "late").expect("written");

    disk.cut_power();
    assert!(file.sync_all().is_err() && fs::write(&path, "more").is_err());
    drop(file);
    let lost = disk.restore_power(Loss::Everything).expect("remounted");
    assert_eq!(lost, LostChanges { pages: 2 + 299, directory_changes: 1 });
    assert!(fs::read(&path).expect("the file was synced") == long);
    assert_eq!(fs::read_dir(&directory).expect("listed").count(), 300);
    assert_eq!(fs::read(directory.join("linked")).expect("the directory entry was synced"), b"");

    fs::write(disk.path().join("old"), "old").expect("written");
    disk.sync();
    disk.ignore_syncs();
    let file = File::create(disk.path().join("file")).expect("created");
    file.sync_all()
        .and_then(|()| File::open(disk.path())?.sync_all())
        .expect("an ignored sync reports success");
    disk.cut_power();
    drop(file);
    disk.restore_power(Loss::Everything).expect("remounted");
    assert!(!disk.path().join("file").exists());
    assert_eq!(fs::read(disk.path().join("old")).expect("the file was synced"), b"old");
    fs::remove_dir_all(&directory).expect("removed");
}
