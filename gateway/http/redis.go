package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/value"
)

// runRedis answers POST /redis/C.
func (q *request) runRedis() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	commands, err := redis.RESTArguments(body)
	if err != nil {
		return api.Fail(api.BadParameter, "%v", err)
	}
	return q.answerRedis(commands, body.Items()[0].Kind() == value.KindArray)
}

// runRedisByPath answers GET /redis/C/COMMAND/ARGUMENT/...
func (q *request) runRedisByPath() error {
	if q.path.gaps>>1 != 0 {
		return api.Fail(api.BadParameter, "an argument in the path is empty: remove the extra slash, or use POST")
	}
	args := append([]string(nil), q.path.seg[2:q.path.n]...)
	if seconds := q.query.get("ex"); seconds != "" {
		args = append(args, "EX", seconds)
	}
	// A browser adds a password by itself, also for an image on another site, and without TLS it does not say where that is.
	if cmd, _ := redis.Check(args); cmd != nil && cmd.Write && (q.basic() || q.header("Authorization") == "") {
		return api.Fail(api.Forbidden, "a GET that writes needs an API key or a token: send one, or use POST")
	}
	q.w.Header().Set("Cache-Control", "no-store")
	return q.answerRedis([][]string{args}, false)
}

func (q *request) answerRedis(commands [][]string, isPipeline bool) error {
	if err := q.unconditional(); err != nil {
		return err
	}
	batch := command.Redis{Collection: q.path.at(1), Commands: commands}
	for _, args := range commands {
		cmd, failure := redis.Check(args)
		if cmd == nil {
			return api.Fail(api.BadParameter, "%s", failure.Text)
		}
		if cmd.Waits(args) {
			return api.Fail(api.BadParameter, "%s waits, which needs a connection in the protocol of Redis: use the form that does not wait", cmd.Name)
		}
		batch.Write = batch.Write || cmd.Write
	}
	if q.isCommand && !batch.Write { // it counts as a read, and may be repeated
		q.api.Operation = operation.Find("readRedis")
	}
	replies, err := run(q, batch)
	if err != nil {
		return err
	}
	if !isPipeline {
		if replies[0].Failed() {
			return api.Fail(api.BadParameter, "%s", replies[0].Text)
		}
		return q.sendRedisResult(redis.RESTResult(commands[0], replies[0]))
	}
	results := make([]value.Value, len(replies)) // the error of one command is its result, because the others have run
	for i, reply := range replies {
		results[i] = redis.RESTResult(commands[i], reply)
	}
	return q.sendRedisResult(value.OwnItems(results))
}

// sendRedisResult leaves out the member error, as the reference does. Programs compare the whole reply.
func (q *request) sendRedisResult(result value.Value) error {
	return q.plain(http.StatusOK, value.Object(member("code", value.Int(http.StatusOK)), member("result", result)))
}
