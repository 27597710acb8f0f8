package bench

// redisRows are the figures of bench/peers/resp.sh.
func redisRows() []row {
	againstRedis := func(what, workload string, target float64) row {
		ours, theirs := "resp-selvedge-"+workload, "resp-redis-"+workload
		return row{what: what, unit: "x", target: target, value: ratio(ours, "per_second", theirs, "per_second"),
			remark: func(f figures) string {
				return "; " + f.text(ours, "per_second") + " against " + f.text(theirs, "per_second") + " /s; server " +
					f.text(ours, "server_cpu_us") + " against " + f.text(theirs, "server_cpu_us") + " µs"
			}}
	}
	againstSmall := func(what, command, keys string) row {
		large, small := "resp-"+command+"-"+keys, "resp-"+command+"-small"
		return row{what: what, unit: "x", target: 2, limit: true, value: ratio(large, "us", small, "us"),
			remark: func(f figures) string { return "; " + f.text(large, "us") + " against " + f.text(small, "us") + " µs" }}
	}
	return []row{
		againstRedis("GET, against Redis", "get", 0.6),
		againstRedis("SET", "set", 0.6),
		againstRedis("INCR of one key", "incr", 0.5),
		againstRedis("HSET", "hset", 0.3),
		againstRedis("SADD", "sadd", 0.3),
		againstRedis("ZADD", "zadd", 0.3),
		againstRedis("LPUSH", "lpush", 0.3),
		againstRedis("LPOP", "lpop", 0.3),
		againstRedis("SET in pipelines of 16", "set-pipelined", 0.3),
		againstRedis("The script of a rate limiter", "script", 0.1),
		againstSmall("Time of SADD at 1,000,000 members, against 1,000", "sadd", "large"),
		againstSmall("The same for SCARD", "scard", "large"),
		againstSmall("ZRANK", "zrank", "large"),
		againstSmall("EXPIRE", "expire", "large"),
		againstSmall("LINDEX", "lindex", "large"),
		againstSmall("LPOP of a large list", "lpop", "large"),
		againstSmall("LINDEX after 1,000,000 pops", "lindex", "popped"),
		againstSmall("LPOP after them", "lpop", "popped"),
		atMost("DEL of 1,000,000 members", "s", 3, "resp-del", "seconds"),
	}
}
