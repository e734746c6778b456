// Package rival measures writes to Holdfast and to etcd through the Go client of each. It has a
// module of its own, so that the program does not depend on etcd's client. Run it with `make rival`.
package rival
