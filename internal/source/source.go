// Package source has the version of this source tree.
package source

// Version is the release that this tree is or, with "-dev", the release that it will become. The program, its
// packages and its man pages take their version from here; deploy/version.sh reads this line. The worker libraries
// need a literal, which TestLibraryVersions compares with this one.
const Version = "0.6.0-dev"
