// Package redis has the commands of Redis 7.0 as pure functions over a Keyspace. One table serves the socket, the REST form, scripts
// and the manual. A command gives the reply of Redis or an error.
package redis
