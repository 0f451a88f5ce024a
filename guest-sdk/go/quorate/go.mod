module quorate

// A later version would stop the build of every existing plugin whose go.mod names this one.
go 1.24
