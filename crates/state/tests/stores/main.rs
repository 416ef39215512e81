//! What every store must do, on each of them.

mod additions;
mod audit;
mod cost;
mod duplicates;
mod histories;
mod races;
mod steps;
mod support;
mod swaps;
mod tables;
mod whole;

/// Generates a test for each function of the shared store test suite, run against the store `$fixture`.
macro_rules! suite {
    ($fixture:ty: $($part:ident { $($test:ident),+ $(,)? })+) => {
        $(mod $part {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $test() {
                crate::$part::$test(<$fixture as crate::support::Fixture>::start().await).await;
            })+
        })+
    };
}

macro_rules! suite_of_all {
    ($fixture:ty) => {
        suite! { $fixture:
            swaps {
                an_entry_is_written_only_if_it_has_the_expected_version,
                a_version_check_returns_the_stored_value_on_a_mismatch_and_changes_nothing,
                reads_return_the_latest_version_of_each_entry,
                a_deleted_entry_can_be_made_again,
                a_write_after_its_deadline_has_no_effect,
                only_successful_writes_increment_counters,
                the_same_name_is_a_separate_entry_in_each_collection,
                large_values_and_batches_are_kept_byte_for_byte,
                list_pages_are_sorted_by_name_without_gaps_or_overlaps,
                listing_a_collection_omits_an_entry_once_it_gets_an_expiry,
                entries_are_dropped_after_their_expiry_and_not_before,
                a_look_up_finds_expiring_and_non_expiring_entries_of_its_collection,
                the_stores_clock_is_near_system_time_and_never_goes_back,
            }
            additions {
                an_extra_entry_is_created_only_if_its_write_succeeds_and_its_name_is_free,
                a_write_batch_reports_which_extra_entries_it_created_in_any_shard,
            }
            races {
                only_one_of_many_concurrent_writers_creates_an_entry,
                concurrent_compare_and_swaps_of_one_entry_are_serialized,
                batches_that_write_entries_in_opposite_order_do_not_deadlock,
            }
            audit { trimming_the_audit_log_drops_only_entries_before_the_given_number }
            duplicates { suspected_duplicates_survive_a_server_restart_until_they_are_trimmed_by_age }
            tables {
                the_shared_sweep_deletes_expired_rows_of_every_table_that_declares_an_expiry_field,
                an_entry_in_a_newer_storage_format_survives_the_expiry_sweep,
            }
            histories { random_write_sequences_give_the_same_results_as_the_in_memory_store }
        }
    };
}

mod memory {
    suite_of_all!(crate::support::Memory);
}

mod sqlite {
    mod file;
    mod full_disk;
    mod size;
    mod starts;

    suite_of_all!(crate::support::sqlite::Sqlite);
}

mod redis;

mod postgres {
    mod locks;
    mod outages;
    mod pipelining;
    mod setup;
    mod snapshots;
    mod tls;

    suite_of_all!(crate::support::postgres::Postgres);
}
