//! The same tests for every typed SDK, through the probe that `tests/typed/README.md` describes.

mod access;
mod bounds;
mod failing_calls;
mod import;
mod index_builds;
mod index_histories;
mod index_layout;
mod index_model;
mod indexes;
mod javascript_runtime;
mod messages;
mod methods;
mod orders;
mod page_ends;
pub(crate) mod probe;
mod python_library;
mod resharding;
mod rows;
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
                access::admits_only_the_declared_callers
                access::takes_the_routing_key_from_the_caller
                access::scripts_route_by_the_caller
                methods::explains_a_trap
                tables::pages_within_a_route_and_prefix
                tables::lists_ten_thousand_rows_with_the_default_fuel
                tables::uses_the_specified_layout
                tables::migrates_the_rows_of_every_route
                bounds::pages_between_bounds
                bounds::cursors_do_not_widen_bounds
                bounds::fuel_does_not_depend_on_the_rows_before_a_bound
                page_ends::pages_end_at_a_cursor
                page_ends::pages_read_nothing_beyond_their_end
                indexes::describes_its_indexes
                indexes::uses_the_specified_layout_of_indexes
                indexes::uses_the_specified_cursors_of_indexes
                indexes::rejects_duplicates_without_changes
                indexes::rejects_entries_that_are_too_long
                indexes::fuel_of_a_lookup_does_not_depend_on_the_size_of_the_table
                import::imports_and_indexes_each_row_once
                import::refuses_bad_rows_and_stores_the_others
                import::only_operators_import
                import::skips_the_rows_of_other_ranges
                index_builds::serves_requests_during_a_build
                index_builds::continues_the_build_of_another_language
                index_builds::names_rows_that_violate_an_index
                index_builds::rebuilds_indexes_after_a_rollback
                index_builds::deletes_the_longest_entries_of_a_dropped_index
                index_builds::keeps_built_indexes_while_it_adds_another
                index_builds::builds_past_more_violations_than_a_step_scans
                index_builds::ends_steps_and_pages_early_for_large_rows
                index_histories::indexes_match_filtered_scans_in_random_histories
                resharding::moves_rows_and_scheduled_calls
                resharding::stores_rows_by_position
                resharding::rejects_misrouted_requests
                resharding::refuses_to_strand_pairs
                messages::calls_another_plugin_through_its_stub
                messages::stores_every_outcome_and_passes_it_to_the_callback
                scheduler::runs_more_calls_than_there_are_timers
                scheduler::replaces_and_cancels_calls
                scheduler::retries_failed_calls_without_blocking_others
                scheduler::is_not_postponed_by_new_calls
                failing_calls::upgrade_retries_each_failing_call_once
                failing_calls::sweep_needs_no_further_timer
                failing_calls::only_operators_retry_and_cancel_a_failing_call
            );

            #[test]
            fn keeps_the_books_and_its_fuel_budget() {
                super::rows::keeps_the_books_and_its_fuel_budget(stringify!($language));
            }

            #[test]
            fn rich_schemas_cost_little_more_than_plain_ones() {
                super::rows::rich_schemas_cost_little_more_than_plain_ones(stringify!($language));
            }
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
