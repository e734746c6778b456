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
package postgres
