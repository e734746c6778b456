// Package backup saves the state and the contents of a cluster to a directory of plain files, and
// restores them. docs/operate/backup.md describes the commands, and docs/reference/backups.md the format.
//
// It is a client of the API: nodes know nothing of backups. It does not copy the data of external
// runners, and neither compresses nor encrypts.
//
// A backup exists once its manifest has its name. Everything that the manifest refers to is on disk
// before, so an interruption at any point leaves the earlier backups whole.
//
// Several processes may use a directory: file locks let one of them write, and keep [Prune] away
// from readers. All goroutines end before the function that started them returns.
package backup
