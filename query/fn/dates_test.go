package fn_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/fn/calendar"
	"github.com/selvedge-db/selvedge/value"
)

// dateCases lists expressions, each with its expected JSON result and warning code (0 for none).
var dateCases = []semantic{
	// Dates.
	{`DATE_TIMESTAMP("2014-05-07 14:19:09.522Z")`, `1399472349522`, 0},
	{`DATE_TIMESTAMP(2014, 5, 7, 14, 19, 9, 522)`, `1399472349522`, 0},
	{`DATE_TIMESTAMP(1970, 1, 1, 26)`, `93600000`, 0},
	{`DATE_TIMESTAMP(2016, 12, -1)`, `null`, fn.WarnDate},
	{`DATE_TIMESTAMP(2016, 12)`, `null`, fn.WarnArgumentNumber},
	{`DATE_TIMESTAMP("2014-05-07T14:19:09+07:30")`, `1399445349000`, 0},
	{`DATE_TIMESTAMP("2014-05-07Z")`, `1399420800000`, 0},
	{`DATE_TIMESTAMP("2014-5-7")`, `1399420800000`, 0},
	{`DATE_TIMESTAMP("2014-05-07T14:19")`, `1399472340000`, 0},
	{`DATE_TIMESTAMP("2015-05-15T24:00:00.000Z") == DATE_TIMESTAMP("2015-05-16")`, `true`, 0},
	{`DATE_TIMESTAMP("0000-01-01")`, `-62167219200000`, 0},
	{`DATE_TIMESTAMP("9999-12-31T23:59:59.999Z")`, `253402300799999`, 0},
	{`DATE_TIMESTAMP(253402300800000)`, `null`, fn.WarnDate},
	{`DATE_TIMESTAMP("10000-01-01")`, `null`, fn.WarnDate},
	{`DATE_TIMESTAMP("2014-13-01")`, `null`, fn.WarnDate},
	{`DATE_TIMESTAMP("2014-05-07T1:19:09")`, `null`, fn.WarnDate},
	{`DATE_TIMESTAMP("today")`, `null`, fn.WarnDate},
	{`DATE_TIMESTAMP(null)`, `null`, fn.WarnDate},
	{`DATE_ISO8601(-1)`, `"1969-12-31T23:59:59.999Z"`, 0},
	{`DATE_ISO8601("2015-02-31")`, `"2015-03-03T00:00:00.000Z"`, 0},
	{`DATE_ISO8601("2016-02-29T12:00:00.1234567Z")`, `"2016-02-29T12:00:00.123Z"`, 0},
	{`DATE_HOUR(2 * 60 * 60 * 1000)`, `2`, 0},
	{`DATE_DAYOFWEEK("2024-05-05")`, `0`, 0},
	{`DATE_DAYOFWEEK("1969-12-28")`, `0`, 0},
	{`DATE_DAYOFYEAR("2023-03-01")`, `60`, 0},
	{`DATE_ISOWEEK("2020-12-31")`, `53`, 0},
	{`DATE_ISOWEEK("2018-12-31")`, `1`, 0},
	{`DATE_LEAPYEAR("1900-01-01")`, `false`, 0},
	{`DATE_LEAPYEAR("2000-01-01")`, `true`, 0},
	{`DATE_DAYS_IN_MONTH("2023-12-31")`, `31`, 0},
	{`DATE_TRUNC("2017-02-03", "month")`, `"2017-02-01T00:00:00.000Z"`, 0},
	{`DATE_TRUNC("2024-05-08", "w")`, `"2024-05-06T00:00:00.000Z"`, 0},
	{`DATE_TRUNC("2017-02-03", "nonsense")`, `null`, fn.WarnArgumentType},
	{`DATE_TRUNC("1969-06-15T12:30:00", "Y")`, `"1969-01-01T00:00:00.000Z"`, 0},
	{`DATE_FORMAT("2016-03-01", "%xxx%")`, `"061"`, 0},
	{`DATE_FORMAT("2016-03-01", "%m%&month %Q/%YYYY %yyyyyy %t %z %kk %a")`, `"3month 1/2016 +002016 1456790400000 2016-03-01T00:00:00.000Z 09 31"`, 0},
	{`DATE_ADD("2015-01-31", 1, "month")`, `"2015-03-03T00:00:00.000Z"`, 0},
	{`DATE_ADD("2015-04-01", 0.5, "day")`, `"2015-04-01T12:00:00.000Z"`, 0},
	{`DATE_ADD("2015-04-01", "5", "d")`, `"2015-04-06T00:00:00.000Z"`, 0},
	{`DATE_ADD("2000-01-01", "PT30M44.4S")`, `"2000-01-01T00:30:44.400Z"`, 0},
	{`DATE_ADD("2000-01-01", "P5DT26H")`, `"2000-01-07T02:00:00.000Z"`, 0},
	{`DATE_ADD("2000-01-01", "P1H")`, `null`, fn.WarnArgumentType},
	{`DATE_ADD("2000-01-01", "PT1S2H")`, `null`, fn.WarnArgumentType},
	{`DATE_ADD("9999-01-01", 1, "y")`, `null`, fn.WarnDate},
	{`DATE_ADD("2000-01-01", 1, "fortnight")`, `null`, fn.WarnArgumentType},
	{`DATE_SUBTRACT("2000-01-01", "P4D")`, `"1999-12-28T00:00:00.000Z"`, 0},
	{`DATE_DIFF("2000-01-01", "1999-01-01", "y")`, `-1`, 0},
	{`DATE_DIFF("2000-01-01", "2000-01-01T00:00:01", "f")`, `1000`, 0},
	{`DATE_COMPARE("2001-01-01T15:30:45.678Z", "2001-01-01T08:08:08.008Z", "years", "days")`, `true`, 0},
	{`DATE_COMPARE("2001-01-01", "2001-02-01", "days", "years")`, `null`, fn.WarnArgumentType},
	{`DATE_COMPARE("1984-02-29", "2023-02-28", "months", "days")`, `false`, 0},

	// Time zones: Berlin's daylight saving time starts at 2024-03-31T01:00Z and ends at 2024-10-27T01:00Z.
	{`[DATE_DAY("2024-06-30T22:30Z", "Europe/Berlin"), DATE_HOUR("2024-06-30T22:30Z", "Europe/Berlin"), DATE_HOUR("2024-06-30T22:30Z", null)]`, `[1, 0, 22]`, 0},
	{`[DATE_MINUTE(0, "Asia/Kolkata"), DATE_YEAR(0, "America/Lima"), DATE_ISOWEEKYEAR("2024-12-29T23:30Z", "Europe/Berlin").week]`, `[30, 1969, 1]`, 0},
	{`DATE_DAYS_IN_MONTH("2024-01-31T23:30Z", "Europe/Berlin")`, `29`, 0},
	{`DATE_LEAPYEAR("2023-12-31T23:30Z", "Europe/Berlin")`, `true`, 0},
	{`DATE_YEAR("2024", "Mars/Olympus")`, `null`, fn.WarnArgumentType},
	{`DATE_YEAR("2024", "../Europe/Berlin")`, `null`, fn.WarnArgumentType},
	{`DATE_YEAR("2024", "Europe")`, `null`, fn.WarnArgumentType},
	{`DATE_YEAR("2024", "Local")`, `null`, fn.WarnArgumentType},
	{`DATE_YEAR("2024", 1)`, `null`, fn.WarnArgumentType},
	{`DATE_DIFF("2024-03-30T12:00Z", "2024-03-31T12:00Z", "hours", "Europe/Berlin")`, `25`, 0},
	{`DATE_DIFF("2024-03-30T12:00Z", "2024-03-31T12:00Z", "days", true, "Europe/Berlin") > 1`, `true`, 0},
	{`DATE_DIFF(0, 0, "hours", true, "Asia/Kolkata", "Asia/Tokyo")`, `3.5`, 0},
	{`DATE_DIFF(0, 0, "hours", "Asia/Tokyo", "UTC")`, `-9`, 0},
	{`DATE_DIFF(0, 0, "hours", "Asia/Nowhere")`, `null`, fn.WarnArgumentType},
	{`DATE_COMPARE("2024-01-31T23:30Z", "2023-02-01", "m", null, "Europe/Berlin")`, `true`, 0},
	{`DATE_COMPARE("2024-01-31T23:30Z", "2023-01-31T23:30Z", "m", "d", "Europe/Berlin", "UTC")`, `false`, 0},
	{`DATE_TRUNC("2024-07-01T21:59Z", "d", "Europe/Berlin")`, `"2024-06-30T22:00:00.000Z"`, 0},
	{`DATE_TRUNC("2024-07-01T21:59Z", "y", "Europe/Berlin")`, `"2023-12-31T23:00:00.000Z"`, 0},
	{`DATE_TRUNC("2024-10-27T01:30Z", "h", "Europe/Berlin")`, `"2024-10-27T01:00:00.000Z"`, 0},
	{`DATE_ROUND("2024-07-01T21:59Z", 1, "d", "Europe/Berlin")`, `"2024-06-30T22:00:00.000Z"`, 0},
	{`DATE_ROUND("2024-03-31T02:00Z", 6, "h", "Europe/Berlin")`, `"2024-03-30T23:00:00.000Z"`, 0},
	{`DATE_ROUND("2024-03-31T01:30Z", 2, "h", "Europe/Berlin")`, `"2024-03-31T01:00:00.000Z"`, 0},
	{`DATE_ROUND("2024-10-27T03:00Z", 6, "h", "Europe/Berlin")`, `"2024-10-26T22:00:00.000Z"`, 0},
	{`DATE_ROUND("9000-07-01", 7e7, "h", "Europe/Berlin")`, `"1969-12-31T23:00:00.000Z"`, 0},
	{`DATE_ROUND("2024-07-01T21:59Z", 30, "i", "Asia/Kathmandu")`, `"2024-07-01T21:45:00.000Z"`, 0},
	{`DATE_FORMAT("2024-07-01T21:59Z", "%d.%m. %h:%i %z", "Asia/Tokyo")`, `"2.7. 6:59 2024-07-01T21:59:00.000Z"`, 0},
	{`DATE_ADD("2024-03-30T12:00Z", 1, "day", "Europe/Berlin")`, `"2024-03-31T11:00:00.000Z"`, 0},
	{`DATE_ADD("2024-03-30T12:00Z", 24, "hours", "Europe/Berlin")`, `"2024-03-31T12:00:00.000Z"`, 0},
	{`DATE_ADD("2024-03-30T12:00Z", "P1DT1H", "Europe/Berlin")`, `"2024-03-31T12:00:00.000Z"`, 0},
	{`DATE_ADD("2024-03-30T01:30Z", 1, "day", "Europe/Berlin")`, `"2024-03-31T01:30:00.000Z"`, 0},
	{`DATE_SUBTRACT("2024-11-27T00:30Z", 1, "month", "Europe/Berlin")`, `"2024-10-26T23:30:00.000Z"`, 0},
	{`DATE_UTCTOLOCAL("2024-07-01T00:00+02:00", "America/New_York")`, `"2024-06-30T18:00:00.000"`, 0},
	{`DATE_UTCTOLOCAL(0, "UTC")`, `"1970-01-01T00:00:00.000Z"`, 0},
	{`DATE_LOCALTOUTC("2024-10-27T02:30", "Europe/Berlin")`, `"2024-10-27T00:30:00.000Z"`, 0},
	{`DATE_LOCALTOUTC("2024-03-31T02:30", "Europe/Berlin")`, `"2024-03-31T01:30:00.000Z"`, 0},
	{`DATE_UTCTOLOCAL("2024-07-01", "Europe/Berlin", true).zoneInfo`,
		`{"name": "CEST", "offset": 7200, "dst": true, "begin": "2024-03-31T01:00:00.000Z", "end": "2024-10-27T01:00:00.000Z"}`, 0},
	{`DATE_UTCTOLOCAL(0, "UTC", true).zoneInfo`, `{"name": "UTC", "offset": 0, "dst": false, "begin": null, "end": null}`, 0},
}

func TestDateRoundAcrossOffsetChanges(t *testing.T) {
	t.Parallel()
	c := testContext(&warnings{})
	timestamp := func(v value.Value) int64 { return int64(fn.Call(c, "DATE_TIMESTAMP", []value.Value{v}).Float64()) }
	for day, zone := range map[string]string{
		"2024-03-31": "Europe/Berlin", "2024-10-27": "Europe/Berlin", "2024-04-07": "Australia/Lord_Howe", "2024-10-06": "Australia/Lord_Howe",
		"2024-03-10": "America/Havana", "2024-11-03": "America/Havana", "2011-12-30": "Pacific/Apia", "2041-01-01": "Europe/Berlin",
	} {
		for _, minutes := range []int64{7, 45, 60, 90, 120, 360, 1440, 10_000} {
			round := func(ms int64) int64 {
				return timestamp(fn.Call(c, "DATE_ROUND", []value.Value{value.Int(ms), value.Int(minutes), value.String("i"), value.String(zone)}))
			}
			middle, previous := timestamp(value.String(day)), int64(0)
			for ms := middle - calendar.DayMs; ms < middle+calendar.DayMs; ms += 600 * calendar.SecondMs {
				got := round(ms)
				if got > ms || got < previous || round(got) != got {
					t.Errorf("%s, %d minutes: %s gives %s, which gives %s; the previous result was %s",
						zone, minutes, calendar.ISO(ms), calendar.ISO(got), calendar.ISO(round(got)), calendar.ISO(previous))
					break
				}
				previous = got
			}
		}
	}
}
