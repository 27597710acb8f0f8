package redis

import (
	"slices"
	"strings"
)

// Refusal is a family of Redis's commands that a location does not have.
type Refusal struct {
	What    string // the subject and verb of "... not supported"
	Instead string
	Names   []string // in lower case
}

// Refusals returns the commands that are refused by name.
func Refusals() []Refusal { return slices.Clone(refusals) }

var refusals = []Refusal{
	{"geo commands are", "use documents with a geo index",
		strings.Fields("geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore")},
	{"HyperLogLog is", "use SADD and SCARD", strings.Fields("pfadd pfcount pfdebug pfmerge pfselftest")},
	{"comparing strings is", "use MGET and compare them in the client", strings.Fields("lcs")},
	{"Redis functions are", "use EVAL", strings.Fields("fcall fcall_ro function")},
	{"Redis Cluster is", "connect as to a single server", strings.Fields("asking cluster readonly readwrite")},
	{"commands across databases are", "use SELECT, and FLUSHDB for each database", strings.Fields("flushall move swapdb")},
	{"Redis's dump format is", "use COPY, or export and import the collection", strings.Fields("dump migrate restore restore-asking")},
	{"Redis's persistence is", "every write is durable; use backups for copies", strings.Fields("bgrewriteaof bgsave lastsave save")},
	{"Redis's replication is", "add a location to the fabric", strings.Fields("failover psync replconf replicaof role slaveof sync")},
	{"Redis's access lists are", "use the users, roles and API keys of the tenant", strings.Fields("acl")},
	{"Redis's settings, except notify-keyspace-events, are", "use the location's configuration", strings.Fields("config")},
	{"Redis's administration is", "use the console, the metrics and the command line",
		strings.Fields("debug latency lolwut memory module monitor object shutdown slowlog")},
}
