-- Posts the lines of a file in turn; its name is the argument after --.
local requests, at = {}, 0

function init(args)
	wrk.headers["Content-Type"] = "application/json"
	for line in io.lines(args[1]) do
		requests[#requests + 1] = wrk.format("POST", nil, nil, line)
	end
end

function request()
	at = at % #requests + 1
	return requests[at]
end

function done(summary, latency)
	local e, seconds = summary.errors, summary.duration / 1e6
	print(string.format("figures %d %.1f %.3f %.3f %d", summary.requests, summary.requests / seconds, latency:percentile(99) / 1000, seconds,
		e.connect + e.read + e.write + e.status + e.timeout))
end
