//! Tests of the value cache that views share.

use super::*;
use crate::testing::TestRng;
use quorate_replica::in_memory::MemoryStore;
use quorate_types::GroupId;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// A view under test, and the model's view with the expected contents.
type Views = (Arc<dyn StoreView>, Arc<dyn StoreView>);

#[test]
fn views_stay_isolated_despite_the_shared_cache() {
    let disk = Disk::new();
    let (directory, mut random) = (disk.open(), TestRng(7));
    let open = |group| (directory.state(group, R).unwrap(), MemoryStore::default());
    let mut groups = [G, GroupId(G.0 + 1)].map(open);
    let mut views = Vec::<Views>::new();
    let below = |random: &mut TestRng, end: usize| usize::try_from(random.below(end as u64)).unwrap();
    for index in 2..1_500 {
        let (state, model) = &mut groups[below(&mut random, 2)];
        let (name, value) = (key(NAMES[below(&mut random, NAMES.len())]), key(index.to_string()));
        match random.below(40) {
            0..6 => {
                let keys = [(name, (random.below(4) > 0).then_some(value))].into();
                let removed_ranges = Vec::from_iter((random.below(8) == 0).then(|| range("b", Some("d"))));
                let changes = StoreChanges { keys, removed_ranges, ..StoreChanges::default() };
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
                directory.destroy(state.group()).unwrap();
                (*state, *model) = open(state.group());
            }
            8 => state.start_buffering(),
            9 => state.stop_buffering().unwrap(),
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
