package rowfile

import "testing"

func TestAdviceForFilesOfOtherPrograms(t *testing.T) {
	t.Parallel()
	checkCases(t, []readCase{
		{name: "ZIP+4", in: "n,zip\na,90210\nb,10001-1234\n", rows: `{"n":"a","zip":"90210"} {"n":"b","zip":"10001-1234"}`},
		{name: "a log", in: "2025-01-01 10:00:00,120 INFO up\n2025-01-01 10:00:01,121 INFO down\n",
			rows: `{"2025-01-01 10:00:00":"2025-01-01 10:00:01","120 INFO up":"121 INFO down"}`, says: "time of day|--columns line --delimiter tab"},
		{name: "a log by lines", in: "10:00:00 \"GET /\" a,b\n", options: "columns=line&delimiter=tab", rows: `{"line":"10:00:00 \"GET /\" a,b"}`},
		{name: "times as names", in: "room,at 10:00:00\nA,4\n", rows: `{"room":"A","at 10:00:00":4}`},
		{name: "no header", in: "1,\\N,\\N\n2,a,b\n", rows: "!", says: "comes twice|if the file has no header"},
		{name: "a placeholder among numbers", in: "a,b\nx,\\N\ny,3\nz,4\n", rows: `{"a":"x","b":"\\N"} {"a":"y","b":3} {"a":"z","b":4}`,
			says: `--null '\N' makes it null`},
		{name: "a placeholder with one type", in: "a,b\nx,\\N\ny,3\nz,4\n", options: "types=auto",
			rows: `{"a":"x","b":"\\N"} {"a":"y","b":"3"} {"a":"z","b":"4"}`, says: `--null '\N' makes it null`},
	})
}
