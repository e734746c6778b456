// Package clitest has the fixtures that the tests of package cli and of its groups share.
package clitest
