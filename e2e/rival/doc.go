// Package rival measures writes to Holdfast and to etcd through the Go client of each. It has a
// module of its own, so that the program does not depend on etcd, whose server it also builds. Run it with
// `make bench-etcd`.
package rival
