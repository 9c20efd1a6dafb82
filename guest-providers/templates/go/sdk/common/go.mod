module keyhost

// Go refuses to build a project whose own `go` line is older than this one.
go 1.26
