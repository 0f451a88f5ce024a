//! The same tests for every typed SDK, through the probe that `tests/typed/README.md` describes.

mod javascript_runtime;
mod methods;
pub(crate) mod probe;
mod python_library;
mod resharding;
mod scheduler;
mod tables;

macro_rules! languages {
    ($($language:ident)*) => {$(
        mod $language {
            languages!(@tests $language
                methods::passes_the_vectors
                methods::rejects_malformed_requests
                methods::describes_itself
                methods::discards_the_effects_of_a_rejection
                methods::knows_the_caller
                methods::explains_a_trap
                tables::pages_within_a_route_and_prefix
                tables::lists_ten_thousand_rows_with_the_default_fuel
                tables::uses_the_specified_layout
                tables::migrates_the_rows_of_every_route
                resharding::moves_rows_and_scheduled_calls
                resharding::stores_rows_by_position
                resharding::rejects_misrouted_requests
                resharding::refuses_to_strand_pairs
                scheduler::runs_more_calls_than_there_are_timers
                scheduler::replaces_and_cancels_calls
                scheduler::retries_failed_calls_without_blocking_others
                scheduler::is_not_postponed_by_new_calls
            );
        }
    )*};
    (@tests $language:ident $($module:ident::$test:ident)*) => {$(
        #[test]
        fn $test() {
            if let Some(mut probe) = super::probe::Probe::start(stringify!($language)) {
                super::$module::$test(&mut probe);
            }
        }
    )*};
}

languages!(rust typescript python go);
