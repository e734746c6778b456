// Package backupcmd has the commands that save and recover a cluster: backup, snapshot and raft.
package backupcmd
