// Package postgres controls a stock PostgreSQL server for each copy of a chain (docs/operate/postgres.md).
// It decides nothing: it carries out steps, and reports only positions that it can prove. It needs Linux.
//
// The directory of a copy has:
//
//	data             the data directory; a copy without it has no position
//	side, new, old   data that is being made, is complete, and has been replaced
//	*.conf           settings and logins, outside of the data, so that no other copy gets them
//	port             the port of a chain without that label
//	promoting        exists while the newest timeline may lack its token
//	reserve          space that is given up when the volume is full
//	log              the output of the server and its tools
//
// The data, the names of the logins and the comments in the timeline history are shared with the copies
// on other machines, which may run another release. They must stay compatible.
//
// Steps are serial. A replica has at most one job in the background, which makes it follow its primary.
// One mutex guards the server; the job releases it while it waits for the primary or a tool.
//
// # How it works
//
// Every server starts as a standby without a source, which lets nobody in. To seal a primary, the adapter
// restarts it. To seal a replica, it takes the source away, and lets the replica replay all WAL. The position
// is the token in the table holdfast.token, and the replayed LSN. To attach a replica, the adapter adds a
// login to pg_hba.conf and synchronous_standby_names. To lock clients out, it changes pg_hba.conf and ends
// their sessions, or else kills the server. The superuser can log in to any server, also to a replica.
//
// A copy streams only if its timeline history is the beginning of the primary's, and it has no WAL past the
// fork. A copy with WAL past the fork is rewound. In all other cases, a base backup replaces the copy, as it
// does if the primary no longer has the WAL, or clients have used up the connections that pg_rewind needs.
// The copy keeps its old data until the base backup is complete, so the volume needs room for both. A base
// backup fails if the directory of a tablespace already has files. After three failed rewinds or base backups
// in a row, the replica reports the error, and a minute later Holdfast makes another copy.
//
// The schema holdfast belongs to the extension plpgsql, which keeps the schema out of dumps.
//
// # WAL for replicas
//
// A primary keeps WAL for a replica while that is connected, and for 30 s afterwards. After a base backup or a
// rewind, it adds the time that this took. The kept WAL is limited to half of the volume's free space, and to
// max_slot_wal_keep_size, but never to less than wal_keep_size. A new primary has kept only wal_keep_size, so
// a replica that lags during a failover may need a base backup.
//
// The adapter's slot, holdfast_wal, counts towards max_replication_slots. If no slot is left for a base backup,
// the adapter drops its own, and warns. With max_replication_slots = 0, a base backup succeeds only if
// wal_keep_size holds all that is written meanwhile.
//
// # Changes that are undone
//
// Each step, about twice a second, undoes refused settings in postgresql.auto.conf, edits of the *.conf files,
// a weaker synchronous_commit for a role or database, changes to holdfast.token, and a paused replay. A replica
// that was promoted by hand has no position until it is filled again. Commits between the change and the step
// may not have waited for a replica. These checks catch mistakes, but cannot stop a superuser who means harm.
package postgres
