package dispatch

import "github.com/selvedge-db/selvedge/dispatch/command"

// receivers has every command.
var receivers = byName(
	// One document or key-value.
	receiverOf(command.Get{}),
	receiverOf(command.Write{}),

	// Many rows by their keys.
	receiverOf(command.GetMany{}),
	receiverOf(command.WriteMany{}),
	receiverOf(command.WriteValues{}),
	receiverOf(command.InsertPoints{}),

	// Whole collections.
	receiverOf(command.Count{}),
	receiverOf(command.Truncate{}),
	receiverOf(command.TruncateAtomically{}),
	receiverOf(command.List{}),
	receiverOf(command.ListGroups{}),
	receiverOf(command.RenameGroup{}),

	// Streams.
	receiverOf(command.Publish{}),

	// Redis.
	receiverOf(command.Redis{}),
	receiverOf(command.RedisPop{}),
	receiverOf(command.RedisWatch{}),
	receiverOf(command.RedisAwaitPush{}),
	receiverOf(command.RedisAwaitCopies{}),
	receiverOf(command.RedisConnect{}),
	receiverOf(command.RedisStatus{}),
	receiverOf(command.RedisSubscribe{}),
	receiverOf(command.RedisReceive{}),
	receiverOf(command.RedisEventFlags{}),

	// Queries and transactions.
	receiverOf(command.Query{}),
	receiverOf(command.Next{}),
	receiverOf(command.Close{}),
	receiverOf(command.Begin{}),
	receiverOf(command.Commit{}),
	receiverOf(command.Abort{}),
	receiverOf(command.Atomic{}),
)
