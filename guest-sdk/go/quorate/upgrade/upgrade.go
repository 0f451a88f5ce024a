// Package upgrade migrates the state of other plugin versions. Importing it exports the upgrade interface.
package upgrade

// A Function converts the state from the given state version to this plugin's. A store machine converts it in place
// through store.Store{}. For a memory machine, the function replaces Load and reads the old snapshot from
// memory.Saved. After an error, the group keeps its previous plugin version and state.
type Function func(from uint32) error

var (
	exportedVersion uint32
	exportedMigrate Function
)

// Export declares the plugin's state version, starting at 1 (without this package it is 0), and registers migrate,
// which runs once on every replica when a group switches from another state version. Call Export from an init function
// of package main.
func Export(version uint32, migrate Function) {
	exportedVersion, exportedMigrate = version, migrate
}
