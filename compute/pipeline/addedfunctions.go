package pipeline

import (
	"slices"
)

// Pipelines are written in a streaming SQL that has two versions, language 1 and language 2. Its built-in functions are macros that
// expand to C8QL, the query language of the database. A "step" in their documentation is the transaction that processes a batch of
// events.

// addedFunctions are available in both languages. Each row has the namespace, name, parameters, documentation, expansion, an
// example and its result. An expansion that is a bare name calls that C8QL function with the same arguments.
var addedFunctions = append([]Function{
	{"str", "fillTemplate", "template, value...", "The template with the values in place of `{{1}}`, `{{2}}` and so on, or with the members of one object in place of `{{name}}`.", `FILL_TEMPLATE(@template, @value)`, `str:fillTemplate('{{2}} of {{1}}', 'ten', 3)`, `"3 of ten"`},
	{"str", "sha256", "text", "The SHA-256 hash of the text in hexadecimal digits.", `NULL_GUARD(SHA256(@text), @text)`, `str:startsWith(str:sha256('abc'), 'ba7816bf')`, `true`},
	{"str", "substr", "text, from", "The text from a position on.", `SUBSTRING(@text, @from)`, `str:substr('abc', 1)`, `"bc"`},
	{"str", "unhex", "digits", "The text whose bytes have these hexadecimal digits.", `FROM_HEX`, `str:unhex('6162')`, `"ab"`},

	{"math", "bin", "number", "A whole number in binary digits, with its sign.", `CHANGE_BASE(@number, 10, 2)`, `math:bin(6)`, `"110"`},
	{"math", "conv", "digits, base, newBase", "A whole number in another base, from 2 to 36.", `CHANGE_BASE`, `math:conv('ff', 16, 10)`, `"255"`},
	{"math", "getExponent", "number", "The binary exponent.", `EXPONENT`, `math:getExponent(1000)`, `9`},
	{"math", "hex", "number", "A whole number in hexadecimal digits, with its sign.", `CHANGE_BASE(@number, 10, 16)`, `math:hex(255)`, `"ff"`},
	{"math", "oct", "number", "A whole number in octal digits, with its sign.", `CHANGE_BASE(@number, 10, 8)`, `math:oct(64)`, `"100"`},

	{"time", "currentTimestamp", "zone", "The time of the step in a time zone, as yyyy-MM-dd HH:mm:ss.", `TIME_FORMAT(LEFT(DATE_UTCTOLOCAL(DATE_NOW(), @zone), 19), 'yyyy-MM-dd HH:mm:ss')`, `str:length(time:currentTimestamp('Asia/Tokyo'))`, `19`},
	{"time", "date", "text, pattern", "The day of a time that is written with a [pattern](../pipelines/language.md#patterns-of-times).", `TIME_FORMAT(TIME_PARSE(@text, @pattern), 'yyyy-MM-dd')`, `time:date('3.2.2026', 'd.M.yyyy')`, `"2026-02-03"`},
	{"time", "dateAdd", "text, count, unit, pattern", "A later time, with the same pattern.", `TIME_ADD`, `time:dateAdd('31.01.2026', 1, 'month', 'dd.MM.yyyy')`, `"28.02.2026"`},
	{"time", "dateDiff", "text, earlier, pattern, earlierPattern", "How many whole days lie between two times.", `QUOTIENT(TIME_PARSE(@text, @pattern) - TIME_PARSE(@earlier, @earlierPattern), 86400000)`, `time:dateDiff('20260203', '2026', 'yyyyMMdd', 'yyyy')`, `33`},
	{"time", "dateFormat", "text, newPattern, pattern", "A time with another pattern.", `TIME_FORMAT(TIME_PARSE(@text, @pattern), @newPattern)`, `time:dateFormat('14:05', 'h:mm a', 'HH:mm')`, `"2:05 PM"`},
	{"time", "dateSub", "text, count, unit, pattern", "An earlier time, with the same pattern.", `TIME_ADD(@text, -@count, @unit, @pattern)`, `time:dateSub('2026/02', 1, 'quarter', 'yyyy/MM')`, `"2025/11"`},
	{"time", "dayOfWeek", "text, pattern", "The English name of the day.", `TIME_FORMAT(TIME_PARSE(@text, @pattern), 'EEEE')`, `time:dayOfWeek('4 Jan 2026', 'd MMM yyyy')`, `"Sunday"`},
	{"time", "extract", "unit, text, pattern", "A part of a time, which can also be its 'quarter' or its 'week' of ISO 8601.", `TIME_EXTRACT`, `time:extract('quarter', '05/2026', 'MM/yyyy')`, `2`},
	{"time", "timestampInMilliseconds", "", "The same as currentTimeMillis.", `DATE_NOW()`, `time:timestampInMilliseconds() > 0`, `true`},
	{"time", "timestampInMilliseconds", "text, pattern", "The time in Unix milliseconds.", `TIME_PARSE`, `time:timestampInMilliseconds('02:00 +0100', 'HH:mm Z')`, `3600000`},
	{"time", "truncate", "time, unit", "The start of the 'year', 'month', 'day', 'hour', 'minute' or 'second' in UTC, in Unix milliseconds.", `DATE_TIMESTAMP(DATE_TRUNC(TIME_PARSE(@time), @unit))`, `time:truncate(61500, 'minute')`, `60000`},

	{"list", "create", "", "An empty list.", `[]`, `list:create()`, `[]`},
	{"map", "create", "", "An object without members.", `{}`, `map:create()`, `{}`},
	{"regex", "find", "pattern, text, from", "Whether a regular expression is found in the text from a position on.", `REGEX_TEST(SUBSTRING(@text, @from), @pattern)`, `regex:find('a', 'abc', 1)`, `false`},

	{"pii", "fake", "value, kind, [random]", "A fake string of a kind such as 'NAME_FULLNAME' or 'ADDRESS_CITY'. Unless random is true, it is a hash of the value without a secret: equal values give equal texts, and a guess can be confirmed.", `PSEUDONYM(@random ? RAND() : @value, @kind)`, `str:length(pii:fake('Ada', 'ADDRESS_ZIPCODE'))`, `5`},
}, unitConversions()...)

// Language2Functions lists the functions whose results in language 2 differ from those in language 1.
func Language2Functions() []Function { return slices.Clone(language2Functions) }

var language2Functions = []Function{
	{"str", "split", "text, separator, part", "A part of the text, from 0. The separator is a regular expression.", `REGEX_SPLIT(@text, @separator)[@part]`, `str:split('a.b', '\.', 1)`, `"b"`},
	{"time", "currentTimestamp", "", "The time of the step in UTC, as yyyy-MM-dd HH:mm:ss.", `TIME_FORMAT(DATE_NOW(), 'yyyy-MM-dd HH:mm:ss')`, `str:length(time:currentTimestamp())`, `19`},
	{"time", "date", "time", "The day of a time, as YYYY-MM-DD. Times are Unix milliseconds, also as a text, or ISO 8601 strings.", `TIME_FORMAT(@time, 'yyyy-MM-dd')`, `time:date('86400000')`, `"1970-01-02"`},
	{"time", "dateAdd", "time, count, unit", "A later time as a text: yyyy-MM-dd HH:mm:ss.SSS for a text, and Unix milliseconds for a number. Units are 'year', 'month', 'week', 'day', 'hour', 'minute' and 'second'.", `TIME_ADD`, `time:dateAdd('2026-01-31 08:00:00', 1, 'DAY')`, `"2026-02-01 08:00:00.000"`},
	{"time", "dateDiff", "time, earlier", "How many whole days lie between two times.", `QUOTIENT(TIME_PARSE(@time) - TIME_PARSE(@earlier), 86400000)`, `time:dateDiff('2026-01-03 23:00:00', '2026-01-01')`, `2`},
	{"time", "dateFormat", "time, pattern", "The time in UTC with a [pattern](../pipelines/language.md#patterns-of-times).", `TIME_FORMAT`, `time:dateFormat(0, 'EEE, d MMMM yy')`, `"Thu, 1 January 70"`},
	{"time", "dateSub", "time, count, unit", "An earlier time, in the forms of dateAdd.", `TIME_ADD(@time, -@count, @unit)`, `time:dateSub(90000, 1, 'MINUTE')`, `"30000"`},
	{"time", "dayOfWeek", "time", "The English name of the day.", `TIME_FORMAT(@time, 'EEEE')`, `time:dayOfWeek('2026-01-04')`, `"Sunday"`},
	{"time", "extract", "unit, time", "The 'year', 'quarter', 'month', 'week' of ISO 8601, 'day', 'hour', 'minute' or 'second' of a time. Unix milliseconds can come first.", `TIME_EXTRACT`, `time:extract(7200000, 'HOUR')`, `2`},
	{"time", "timestampInMilliseconds", "time", "The time in Unix milliseconds.", `TIME_PARSE`, `time:timestampInMilliseconds('1970-01-01 02:00:00 +01:00')`, `3600000`},
	{"time", "utcTimestamp", "", "The same as currentTimestamp.", `TIME_FORMAT(DATE_NOW(), 'yyyy-MM-dd HH:mm:ss')`, `str:length(time:utcTimestamp())`, `19`},
}
