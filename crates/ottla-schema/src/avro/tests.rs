use super::generator;

use super::*;
use crate::limits::{DEPTH_MAX, INCOMPATIBILITIES_MAX};

/// Tests write `'` for `"`.
fn quoted(text: &str) -> String {
    text.replace('\'', "\"")
}

fn parse_with(text: &str, imports: &[&str]) -> Result<Schema, Error> {
    Schema::parse(&quoted(text), &imports.iter().map(|text| ("lib".to_owned(), quoted(text))).collect::<Vec<_>>())
}

fn parse(text: &str) -> Schema {
    parse_with(text, &[]).unwrap()
}

fn record(fields: &str) -> String {
    format!("{{'type':'record','name':'R','fields':[{fields}]}}")
}

/// A union of the records `T0` to `Tlast`. `T0` is empty, and each other has two fields of the one before.
fn doubling(last: usize) -> String {
    let field = |name, n| format!("{{'name':'{name}','type':'T{n}','default':{{}}}}");
    let link = |n| format!(",{{'type':'record','name':'T{}','fields':[{},{}]}}", n + 1, field("a", n), field("b", n));
    format!("[{{'type':'record','name':'T0','fields':[]}}{}]", (0..last).map(link).collect::<String>())
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, Error>, words: &str) {
    let error = result.unwrap_err().0;
    assert!(error.contains(&quoted(words)), "{error}");
}

#[test]
fn texts_and_identity_are_pinned() {
    let schema = parse(
        "/* licence */ {'name': 'a.User', 'type': 'record', 'doc': 'x // y', 'aliases': ['b.Z', 'a.Old'], 'fields': [ // why
            {'name': 'n', 'type': {'type': 'double'}, 'default': 1.50, 'order': 'ascending', 'aliases': []},
            {'name': 'e', 'type': {'type': 'enum', 'name': 'E', 'namespace': 'a', 'symbols': ['B', 'A']}},
            {'name': 'next', 'type': ['null', 'a.User'], 'x': {'z': 1, 'type': {'type': 'int'}}}]}",
    );
    let text = "{'name':'a.User','type':'record','doc':'x // y','aliases':['b.Z','a.Old'],'fields':[\
        {'name':'n','type':'double','default':1.50,'order':'ascending','aliases':[]},\
        {'name':'e','type':{'type':'enum','name':'E','namespace':'a','symbols':['B','A']}},\
        {'name':'next','type':['null','a.User'],'x':{'z':1,'type':{'type':'int'}}}]}";
    let identity = "{'aliases':['Old','b.Z'],'doc':'x // y','fields':[{'default':15e-1,'name':'n','type':'double'},\
        {'name':'e','type':{'name':'E','symbols':['B','A'],'type':'enum'}},\
        {'name':'next','type':['null','User'],'x':{'type':{'type':'int'},'z':1}}],\
        'name':'User','namespace':'a','type':'record'}";
    assert_eq!(schema.text(), quoted(text));
    assert_eq!(schema.identity(), quoted(identity));
    assert_eq!(schema.normalized_text(), quoted(identity).replace("15e-1", "1.50"));
    assert_eq!(parse("{'type': 'string'}").text(), quoted("'string'"));
}

#[test]
fn docs_defaults_and_properties_are_part_of_the_identity() {
    let extras = ["", ",'doc':'d'", ",'default':1", ",'default':2", ",'p':1", ",'aliases':['b']", ",'order':'ignore'"];
    let identities = extras.map(|extra| parse(&record(&format!("{{'name':'a','type':'int'{extra}}}"))).identity());
    assert_eq!(std::collections::BTreeSet::from(identities).len(), extras.len());
}

#[test]
fn schemas_that_registries_hold_are_accepted() {
    for text in [
        "{'type':'error','name':'Failure','fields':[]}",
        "{'type':'record','name':'Value','namespace':'db-1.public.2024','connect.name':'db-1.Value','fields':[]}",
        "{'type':'long','connect.version':1,'connect.name':'io.debezium.time.MicroTimestamp','logicalType':'new'}",
        "{'type':'bytes','logicalType':'decimal','precision':'x'}",
        "{'type':'record','name':'Größe','namespace':null,'doc':null,'aliases':['not a name'],'fields':[]}",
        "[]",
        &record("{'name':'a','type':'string','default':null},{'name':'b','type':['null','int'],'default':0}"),
        &record("{'name':'a','type':{'type':'record','name':'x.In','fields':[{'name':'up','type':['null','R']}]}}"),
        &record(
            "{'name':'a','type':{'type':'fixed','name':'x.map','size':0}},{'name':'b','type':{'type':'x.map','p':1}}",
        ),
    ] {
        let schema = parse(text);
        assert_eq!(Schema::parse(&schema.normalized_text(), &[]).unwrap().identity(), schema.identity());
    }
}

#[test]
fn malformed_schemas_are_rejected_with_their_place() {
    let fixed = "{'type':'fixed','name':'F','size':1}";
    for (text, words) in [
        ("{'type':", "invalid JSON"),
        ("/* 'int'", "invalid JSON"),
        (&"[".repeat(100_000), "nested deeper than 100"),
        (&record("{'name':'a','type':'Address'}"), "R.a: the type 'Address' is unknown"),
        (&record("{'name':'a','type':['int',null]}"), "R.a: null is not a type"),
        (&record("{'name':'a'}"), "R.a: 'type' is missing"),
        (&record("{'name':'a-b','type':'int'}"), "'a-b' is not a valid name"),
        (&record("{'name':'a','type':'int'},{'name':'a','type':'int'}"), "the field 'a' occurs twice"),
        (&format!("[{fixed},{{'type':'array','items':{fixed}}}]"), "F is defined twice"),
        ("['int',{'type':'int','logicalType':'date'}]", "the union has int twice"),
        ("[['int']]", "a union cannot be a branch"),
        ("{'type':'enum','name':'E','symbols':['A'],'default':'B'}", "'B' is not a symbol"),
        ("{'type':'fixed','name':'F','size':-1}", "needs 'size'"),
        ("{'type':'fixed','name':'int','size':1}", "a primitive type"),
        (&format!("{{'type':'fixed','name':'F','size':1,'namespace':'{}'}}", "n".repeat(1000)), "more than 1000 bytes"),
    ] {
        assert_fails(parse_with(text, &[]), words);
    }
}

#[test]
fn references_supply_types_and_count_for_compatibility() {
    let id = "{'type':'fixed','name':'a.Id','size':1}";
    let event = |name| format!("{{'type':'record','name':'a.{name}','fields':[{{'name':'id','type':{id}}}]}}");
    let schema = parse_with("['a.Created', 'a.Deleted']", &[&event("Created"), &event("Deleted")]).unwrap();
    assert_eq!(schema.text(), quoted("['a.Created','a.Deleted']"));
    assert_eq!(schema.decode(b"\x02x").unwrap(), quoted("{'a.Deleted':{'id':'x'}}"));

    let wider = event("Created").replace('1', "2");
    assert_eq!(schema.check_reads(&parse_with("'a.Created'", &[&wider]).unwrap())[0].rule, "FIXED_SIZE_MISMATCH");
    assert_fails(parse_with("'int'", &[id, &wider]), "in the reference lib: a.Created.id: a.Id has another definition");
}

#[test]
fn incompatibilities_name_their_place_and_rule() {
    let field = |of: &str| record(&format!("{{'name':'a','type':{of}}}"));
    let inner = |fields: &str| field(&format!("['null',{}]", record(fields).replace("'R'", "'In'")));
    let symbols = |rest: &str| format!("{{'type':'enum','name':'E','symbols':{rest}}}");
    let two = record("{'name':'a','type':'int'},{'name':'b','type':'int'}");
    let renamed = record("{'name':'b','aliases':['a'],'type':'long'}");
    for (reader, writer, expected) in [
        (field("'long'"), field("'int'"), ""),
        (field("'int'"), field("'long'"), "R.a TYPE_MISMATCH"),
        (field("'int'"), field("['null','int']"), "R.a TYPE_MISMATCH"),
        (field("['null','bytes']"), field("'string'"), ""),
        (field("['null','int']"), field("'string'"), "R.a MISSING_UNION_BRANCH"),
        (field("{'type':'array','items':'int'}"), field("{'type':'array','items':'R'}"), "R.a[] TYPE_MISMATCH"),
        (inner("{'name':'zip','type':'int'}"), inner(""), "R.a.zip READER_FIELD_MISSING_DEFAULT_VALUE"),
        (inner("{'name':'zip','type':'int','default':0}"), inner(""), ""),
        (renamed.clone(), field("'int'"), ""),
        (renamed, two, "R.b AMBIGUOUS_FIELD_ALIAS"),
        (symbols("['A']"), symbols("['A','B']"), "E MISSING_ENUM_SYMBOLS"),
        (symbols("['A'],'default':'A'"), symbols("['A','B']"), ""),
        (record(""), record("").replace("'R'", "'other.R'"), ""),
        (record(""), record("").replace("'R'", "'S'"), "R NAME_MISMATCH"),
        (field("['null','R']"), field("['R','null']"), ""),
        ("'int'".to_owned(), "'string'".to_owned(), "the schema TYPE_MISMATCH"),
    ] {
        let found = parse(&reader).check_reads(&parse(&writer));
        let found: Vec<String> = found.iter().map(|found| format!("{} {}", found.path, found.rule)).collect();
        assert_eq!(found.join("; "), expected, "{reader} reads {writer}");
    }
}

#[test]
fn comparison_is_bounded() {
    let exponential = parse(&doubling(60));
    assert_eq!(exponential.check_reads(&exponential), []);

    let deep = parse_with("'T200'", &[&doubling(200)]).unwrap();
    assert_eq!(deep.check_reads(&deep)[0].rule, "SCHEMA_TOO_COMPLEX");

    let fields: Vec<String> = (0..50).map(|n| format!("{{'name':'f{n}','type':'int'}}")).collect();
    assert_eq!(parse(&record(&fields.join(","))).check_reads(&parse(&record(""))).len(), INCOMPATIBILITIES_MAX);
}

#[test]
fn values_have_readable_json() {
    let logical = |of: &str, name: &str| format!("{{'type':'{of}','logicalType':'{name}'}}");
    let decimal = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}";
    let cases: &[(&str, &[u8], &str)] = &[
        ("'long'", b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", "9223372036854775807"),
        ("'float'", &0.1_f32.to_le_bytes(), "0.1"),
        ("'double'", &f64::NEG_INFINITY.to_le_bytes(), "'-Infinity'"),
        ("'bytes'", b"\x06a\0\xff", "'a\\u0000ÿ'"),
        ("['null','string']", b"\x02\x02x", "'x'"),
        ("['null','string']", b"\0", "{'null':null}"),
        ("['int','long']", b"\x02\x02", "{'long':1}"),
        ("['string','bytes']", b"\x02\x02x", "{'bytes':'x'}"),
        ("['string','bytes']", b"\0\x02x", "'x'"),
        ("['null',{'type':'map','values':'null'}]", b"\x02\x02\x08null\0", "{'map':{'null':null}}"),
        ("['float','long']", b"\x02\x02", "1"),
        ("{'type':'map','values':'boolean'}", b"\x04\x02z\x01\x02a\0\0", "{'z':true,'a':false}"),
        (&record("{'name':'z','type':'int'},{'name':'a','type':'null'}"), b"\x01", "{'z':-1,'a':null}"),
        (&logical("int", "date"), b"\x01", "'1969-12-31'"),
        (&logical("int", "date"), b"\xfe\xff\xff\xff\x0f", "2147483647"),
        (&logical("int", "date"), b"\xa6\xf8\xa7\x13", "{'@number':20250131}"),
        (&logical("int", "time-millis"), b"\x02", "'00:00:00.001'"),
        (&logical("long", "timestamp-micros"), b"\x01", "'1969-12-31T23:59:59.999999Z'"),
        (&logical("long", "local-timestamp-millis"), b"\0", "'1970-01-01T00:00:00'"),
        (decimal, b"\x02\xfb", "-0.05"),
        (decimal, b"\x04\0\x82", "1.30"),
        (decimal, b"\x06abc", "{'@bytes':'abc'}"),
        ("{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':4}", b"\xff\xff\xfe", "-2"),
        (
            "{'type':'fixed','name':'F','size':16,'logicalType':'uuid'}",
            &[0xab; 16],
            "'abababab-abab-abab-abab-abababababab'",
        ),
    ];
    for (text, payload, json) in cases {
        let schema = parse(text);
        assert_eq!(schema.decode(payload).unwrap(), quoted(json));
        assert_eq!(schema.encode(&quoted(json)).unwrap(), *payload, "{json}");
    }
    assert_eq!(parse("{'type':'array','items':'int'}").decode(b"\x03\x04\x02\x04\x02\x06\0").unwrap(), "[1,2,3]");
}

#[test]
fn malformed_and_endless_payloads_are_rejected() {
    let huge = b"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f";
    let cases: &[(&str, &[u8], &str)] = &[
        ("'int'", b"\0\0", "ends after 1 of"),
        ("'int'", huge, "out of range"),
        ("'long'", &[0xff; 11], "malformed"),
        ("'boolean'", b"\x02", "not a boolean"),
        ("'string'", b"\x02\xff", "not UTF-8"),
        ("'string'", b"\x01", "not a length"),
        ("'bytes'", huge, "ends too early"),
        ("['null']", b"\x02", "no branch 1"),
        ("{'type':'array','items':'int'}", b"\x01\x04\0\0", "the size that it declares"),
        (&record("{'name':'a','type':{'type':'array','items':'int'}}"), b"\x04\0", "R.a[1]: the payload ends"),
        ("{'type':'array','items':'null'}", huge, "too many values"),
        (&doubling(60), b"\x78", "too many values"),
        (&record("{'name':'a','type':'R'}"), b"", "nested deeper"),
    ];
    for (text, payload, words) in cases {
        assert_fails(parse(text).validate(payload), words);
        assert_fails(parse(text).decode(payload), words);
    }
}

#[test]
fn decoded_json_is_bounded() {
    let item = record(&format!("{{'name':'{}','type':'null'}}", "n".repeat(1000)));
    let schema = parse(&format!("{{'type':'array','items':{item}}}"));
    let payload = [&b"\x1e".repeat(2000)[..], b"\0"].concat();
    assert_eq!(schema.validate(&payload), Ok(()));
    assert_fails(schema.decode(&payload), "the JSON has more than");
}

#[test]
fn deepest_value_round_trips() {
    let schema = parse(&record("{'name':'a','type':['null','R']}"));
    let payload = [vec![2; DEPTH_MAX - 1], vec![0]].concat();
    assert_eq!(schema.encode(&schema.decode(&payload).unwrap()).unwrap(), payload);
}

#[test]
fn encoding_takes_named_branches_and_defaults() {
    let schema = parse(&record(
        "{'name':'a','type':['null','int','long',{'type':'record','name':'x.In','fields':[]}],'default':null},
         {'name':'b','type':['double','int'],'default':0},
         {'name':'at','type':{'type':'long','logicalType':'timestamp-millis'},'default':1}",
    ));
    let cases: [(&str, &[u8]); 5] = [
        ("{}", b"\0\0\0\0\0\0\0\0\0\0\x02"),
        ("{'b':1,'a':5}", b"\x02\x0a\x02\x02\x02"),
        ("{'a':{'long':5.0},'b':{'int':1}}", b"\x04\x0a\x02\x02\x02"),
        ("{'a':{'x.In':{}},'b':1}", b"\x06\x02\x02\x02"),
        ("{'a':{},'b':1,'at':'1970-01-01T01:00:00.002+01:00'}", b"\x06\x02\x02\x04"),
    ];
    for (json, payload) in cases {
        assert_eq!(schema.encode(&quoted(json)).unwrap(), payload, "{json}");
    }
}

#[test]
fn encoding_errors_name_the_field() {
    let schema = parse(&record(
        "{'name':'id','type':'int'},{'name':'next','type':['null','R'],'default':null},
         {'name':'tags','type':{'type':'array','items':{'type':'enum','name':'E','symbols':['A']}},'default':[]},
         {'name':'price','type':{'type':'bytes','logicalType':'decimal','precision':4,'scale':2},'default':null}",
    ));
    for (json, words) in [
        ("{}", "R.id: the field is missing, and has no default"),
        ("{'id':2147483648}", "R.id: expected int, found 2147483648"),
        ("{'id':1,'di':1}", "R.di: R has no such field"),
        ("{'id':1,'next':{'id':'1'}}", "R.next.id: expected int, found '1'"),
        ("{'id':1,'next':true}", "R.next: expected one of [null, record R], found true"),
        ("{'id':1,'tags':['A','B']}", "R.tags[1]: expected one of the symbols A, found 'B'"),
        ("{'id':1,'price':1.005}", "R.price: expected a number with at most 2 digits before the point and 2 after it"),
        ("{'id':1}", "R.price: the field is missing, and its default cannot be used"),
    ] {
        assert_fails(schema.encode(&quoted(json)), words);
    }
}

#[test]
fn times_of_another_kind_or_precision_are_rejected() {
    for (of, logical, json) in [
        ("int", "date", "2025-01-31T23:59:00"),
        ("int", "time-millis", "2025-01-31T23:59:00"),
        ("int", "time-millis", "23:59:00.0001"),
        ("long", "timestamp-millis", "2025-01-31T23:59:00"),
        ("long", "timestamp-nanos", "9999-12-31T23:59:59Z"),
        ("long", "local-timestamp-millis", "2025-01-31"),
        ("long", "local-timestamp-millis", "2025-01-31T23:59:00+01:00"),
    ] {
        let schema = parse(&format!("{{'type':'{of}','logicalType':'{logical}'}}"));
        assert_fails(schema.encode(&format!("\"{json}\"")), "such as");
    }
}

#[test]
fn a_time_that_is_nearly_right_gets_the_reason() {
    let of = |of: &str, logical: &str| parse(&format!("['null',{{'type':'{of}','logicalType':'{logical}'}}]"));
    assert_fails(of("int", "date").encode("20250131"), "out of range as days since 1970");
    assert_fails(of("int", "date").encode(r#"{"int":20250131}"#), "out of range as days since 1970");

    let millis = of("long", "timestamp-millis");
    assert_fails(millis.encode("1738367940123456"), "out of range as milliseconds since 1970");
    assert_fails(millis.encode(r#""2025-01-31T23:59:00.123456Z""#), "more precise than timestamp-millis");
}

#[test]
fn a_decimal_in_a_string_has_the_reading_that_the_front_has_chosen() {
    let decimal = "{'type':'bytes','logicalType':'decimal','precision':20,'scale':2}";
    let (plain, union) = (parse(decimal), parse(&format!("['null',{decimal},{{'type':'map','values':'string'}}]")));
    let read = |schema: &Schema, json: &str, decimals| {
        let payload = schema.encode_as(&quoted(json), decimals).map_err(|error| error.0)?;
        Ok::<_, String>(schema.decode(&payload).unwrap())
    };

    for (schema, json) in [(&plain, "'1'"), (&union, "{'bytes':'1'}")] {
        assert_eq!(read(schema, json, DecimalStrings::Bytes).unwrap(), "0.49");
        assert_eq!(read(schema, json, DecimalStrings::Numerals).unwrap(), "1.00");
        assert!(read(schema, json, DecimalStrings::Reject).unwrap_err().contains("it is 0.49 in Avro's JSON"));
    }
    for (json, shown) in [("'09'", "123.45"), ("'\\u0004Î'", "12.30"), ("12.30", "12.30"), ("{'@bytes':'1'}", "0.49")]
    {
        assert_eq!(read(&plain, json, DecimalStrings::Reject).unwrap(), shown);
    }
    for typed in ["'1´234.50'", "'1,50'", "'about twelve euros'"] {
        assert!(read(&plain, typed, DecimalStrings::Reject).is_err(), "{typed}");
    }
}

#[test]
fn values_for_a_comparison_name_nothing() {
    let schema = parse(&record(
        "{'name':'a','type':['int','long']},{'name':'b','type':{'type':'bytes','logicalType':'big-decimal'}}",
    ));
    let payload = schema.encode(&quoted("{'a':{'long':5},'b':12.30}")).unwrap();
    assert_eq!(schema.decode_as(&payload, View::Values).unwrap(), quoted("{'a':5,'b':12.30}"));
}

#[test]
fn encoding_is_bounded() {
    assert_fails(parse_with("'T60'", &[&doubling(60)]).unwrap().encode("{}"), "too complex");
    assert_fails(parse(&record("{'name':'a','type':'R','default':{}}")).encode("{}"), "nested deeper");
    let huge = parse("{'type':'fixed','name':'F','size':2000000000,'logicalType':'decimal','precision':4}");
    assert_fails(huge.encode("1"), "too large");
}

#[test]
fn returned_texts_keep_their_identity() {
    for seed in 0..200 {
        let schema = Schema::parse(&generator::schema(seed, 0), &[]).unwrap();
        let again = Schema::parse(&schema.text(), &[]).unwrap();
        let normalized = Schema::parse(&schema.normalized_text(), &[]).unwrap();
        assert_eq!((again.text(), again.identity()), (schema.text(), schema.identity()), "seed {seed}");
        assert_eq!((normalized.text(), normalized.identity()), (schema.normalized_text(), schema.identity()));
        assert_eq!(normalized.normalized_text(), schema.normalized_text(), "seed {seed}");
        assert_eq!(normalized.check_reads(&schema), [], "seed {seed}");
    }
}

#[test]
fn logical_types_take_their_usual_spellings_and_no_other_text() {
    let decimal = "{'type':'bytes','logicalType':'decimal','precision':18,'scale':2}";
    let wide = "{'type':'fixed','name':'F','size':32,'logicalType':'decimal','precision':76,'scale':38}";
    let uuid = "{'type':'string','logicalType':'uuid'}";
    let fixed_uuid = "{'type':'fixed','name':'F','size':16,'logicalType':'uuid'}";
    let duration = "{'type':'fixed','name':'F','size':12,'logicalType':'duration'}";
    let big = "{'type':'bytes','logicalType':'big-decimal'}";

    for (text, json, shown) in [
        (decimal, "'12.30'", "12.30"),
        (decimal, "'+1E+2'", "100.00"),
        (decimal, "'\\u0004Î'", "12.30"),
        (decimal, "{'@bytes':'09'}", "123.45"),
        (&format!("['null',{decimal}]"), "{'bytes':'d'}", "1.00"),
        (&record(&format!("{{'name':'a','type':{decimal},'default':'0'}}")), "{}", "{'a':0.48}"),
        (wide, "-12.5", &format!("-12.5{}", "0".repeat(37))),
        (uuid, &format!("'{}'", "ab".repeat(16)), "'abababab-abab-abab-abab-abababababab'"),
        (big, "'12.30'", "'\\u0004\\u0004Î\\u0004'"),
    ] {
        let schema = parse(text);
        assert_eq!(schema.decode(&schema.encode(&quoted(json)).unwrap()).unwrap(), quoted(shown));
    }
    assert_eq!(parse(duration).encode("\"P1Y2M1WT0.005S\"").unwrap(), [14, 0, 0, 0, 7, 0, 0, 0, 5, 0, 0, 0]);

    for text in [decimal, uuid, fixed_uuid, duration, big] {
        for typed in
            ["", "nope", "12,30", "£12", "1´234.50", "12.30\\n", "09", "NaN", "twelve hours", "not-a-valid-uuid"]
        {
            assert_fails(parse(text).encode(&format!("\"{typed}\"")), "expected a");
        }
    }
}

#[test]
fn compatible_changes_that_break_readers_are_warned_of() {
    let field = |rest: &str| record(&format!("{{'name':'a','type':{rest}}}"));
    let decimal = |digits: u8, scale: u8| {
        format!("{{'type':'bytes','logicalType':'decimal','precision':{digits},'scale':{scale}}}")
    };
    let time = |unit: &str| field(&format!("['null',{{'type':'long','logicalType':'timestamp-{unit}'}}]"));

    for (reader, writer, expected) in [
        (field("'string','default':null"), record(""), "R.a INVALID_DEFAULT"),
        (field("['string','null'],'default':null"), record(""), "R.a INVALID_DEFAULT"),
        (field(&(decimal(9, 2) + ",'default':'0'")), record(""), "R.a INVALID_DEFAULT"),
        (field("['null','string'],'default':null"), record(""), ""),
        (field("'string','default':null"), field("'string'"), ""),
        (field(&decimal(9, 4)), field(&decimal(9, 2)), "R.a LOGICAL_TYPE_CHANGED"),
        (field(&decimal(12, 2)), field(&decimal(9, 2)), ""),
        (time("micros"), time("millis"), "R.a LOGICAL_TYPE_CHANGED"),
    ] {
        let (reader, writer) = (parse(&reader), parse(&writer));
        assert_eq!(reader.check_reads(&writer), []);
        let found = String::from_iter(reader.warnings(&writer).iter().map(|it| format!("{} {}", it.path, it.rule)));
        assert_eq!(found, expected, "{}", reader.text());
    }
}
