// Package filelimit lets a test see files that cannot grow, as on a full disk, without privileges.
//
// It sets the process's limit on the size of files. That also holds for other tests and for the files of
// "go test" itself, so the test runs in a process of its own.
package filelimit
