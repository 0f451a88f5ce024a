//! Tests of the value cache that views share.

use super::*;
use crate::testing::Numbers;
use quorate_replica::in_memory::MemoryStore;
use quorate_types::GroupId;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// A view under test, and the model's view with the expected contents.
type Views = (Arc<dyn StoreView>, Arc<dyn StoreView>);

#[test]
fn each_view_shows_its_moment_of_its_group_whatever_others_have_read() {
    let disk = Disk::new();
    let (folder, mut random) = (disk.open(), Numbers(7));
    let open = |group| (folder.state(group, R).unwrap(), MemoryStore::default());
    let mut groups = [G, GroupId(G.0 + 1)].map(open);
    let mut views = Vec::<Views>::new();
    let below = |random: &mut Numbers, end: usize| usize::try_from(random.below(end as u64)).unwrap();
    for index in 2..1_500 {
        let (state, model) = &mut groups[below(&mut random, 2)];
        let (name, value) = (key(NAMES[below(&mut random, NAMES.len())]), key(index.to_string()));
        match random.below(40) {
            0..6 => {
                let keys = [(name, (random.below(4) > 0).then_some(value))].into();
                let removed = Vec::from_iter((random.below(8) == 0).then(|| range("b", Some("d"))));
                let changes = StoreChanges { keys, removed, ..StoreChanges::default() };
                state.commit(changes.clone(), &point(index)).unwrap();
                model.commit(changes, &point(index)).unwrap();
            }
            6 => {
                for store in [&**state as &dyn StateStore, model] {
                    let mut loader = store.begin_load().unwrap();
                    // Values that are read during the load must not be cached as values of the loaded state.
                    (0..3).for_each(|_| drop(store.view().unwrap().get(&name).unwrap()));
                    loader.put(vec![(name.clone(), value.clone())]).unwrap();
                    loader.finish(&point(index)).unwrap();
                }
            }
            7 => {
                folder.destroy(state.group()).unwrap();
                (*state, *model) = open(state.group());
            }
            8 => state.gather(),
            9 => state.end_gathering().unwrap(),
            _ => views.push((state.view().unwrap(), model.view().unwrap())),
        }
        views.drain(..views.len().saturating_sub(8));
        for (view, expected) in &views {
            for name in NAMES.map(str::as_bytes) {
                assert_eq!(view.get(name).unwrap(), expected.get(name).unwrap(), "step {index}");
            }
        }
    }
}
