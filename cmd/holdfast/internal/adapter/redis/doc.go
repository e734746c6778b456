// Package redis runs a stock redis-server for each copy of a chain (docs/operate/redis.md).
//
// A sealed server follows port 0, at which nothing can listen. The token is the name of a function, which
// Redis replicates and saves, but which is no key that clients could flush or evict. A replica logs in as
// a user that exists for one node, chain and token. Clients are the user "default".
//
// The package decides nothing about replication. The servers share no mutable state, and the calls for
// one of them are serial.
//
// # How it works
//
// To lock clients out, the adapter turns the user "default" off, and closes its connections. It first ends a
// slow script with SCRIPT KILL, which works only if the script has written nothing. A primary that stays busy is
// killed, with the default lease after about a second. A busy replica has no deadline, since it serves nobody.
//
// To stop a copy, the adapter seals it, writes its position to the file "position", and saves the data, even with
// save "". At the next start, it believes that file only if the data ends exactly there, and it removes the file
// before the copy follows or leads. So a copy that has crashed has no position: its snapshot may lack writes
// that it has confirmed. The server's log is redis.log in the directory of the copy.
//
// A copy that has run before still starts on a full volume, unless the file system needs free space to
// overwrite a file, as Btrfs and ZFS do.
package redis
