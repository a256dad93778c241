"""Reads a table through its REST catalog with PyIceberg and DuckDB, or rewrites it with PyIceberg."""

import argparse
import base64
import json
import os
import sys
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

import duckdb
import pyarrow
import pyarrow.parquet
from duckdb_extensions import import_extension
from pyiceberg.catalog.rest import RestCatalog

NAMESPACE = "flotilla"
SINCE = "2001-03-10T00:00:00"

# Each query has a filter for PyIceberg, the same in SQL, and the same for an expected row. Wrong bounds of a column or
# wrong partition values would make an engine skip files that it needs.
EVERYTHING = ("true", "true", lambda row: True)
RECENT = (
    f"flotilla.timestamp >= '{SINCE}+00:00'",
    f"flotilla.timestamp >= TIMESTAMPTZ '{SINCE}+00:00'",
    lambda row: row["flotilla"]["timestamp"] >= SINCE,
)
DEPARTED = (
    f"departure >= '{SINCE}+00:00'",
    f"departure >= TIMESTAMPTZ '{SINCE}+00:00'",
    lambda row: row.get("departure", "") >= SINCE,
)
LATE = (
    "delay >= 120 AND origin >= 'ORD'",
    "delay >= 120 AND origin >= 'ORD'",
    lambda row: row.get("delay", 0) >= 120 and row["origin"] >= "ORD",
)


def open_pyiceberg(args):
    properties = {"uri": args.catalog}
    if args.store:
        properties |= {
            "s3.endpoint": args.store,
            "s3.region": os.environ["AWS_REGION"],
            "s3.access-key-id": os.environ["AWS_ACCESS_KEY_ID"],
            "s3.secret-access-key": os.environ["AWS_SECRET_ACCESS_KEY"],
        }
    return RestCatalog("lake", **properties).load_table((NAMESPACE, args.table))


def open_duckdb(args):
    db = duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False})
    for name in ("avro", "httpfs", "iceberg"):
        import_extension(name, con=db)
        db.execute(f"LOAD {name}")
    db.execute("SET TimeZone = 'UTC'")
    if args.store:
        db.execute(
            f"""CREATE SECRET (TYPE s3, ENDPOINT '{args.store.removeprefix("http://")}', USE_SSL false,
            URL_STYLE 'path', REGION '{os.environ["AWS_REGION"]}', KEY_ID '{os.environ["AWS_ACCESS_KEY_ID"]}',
            SECRET '{os.environ["AWS_SECRET_ACCESS_KEY"]}')"""
        )
    db.execute(
        f"""ATTACH 'warehouse' AS lake (TYPE iceberg, URI '{args.catalog}', AUTHORIZATION_TYPE 'none',
        ACCESS_DELEGATION_MODE 'none')"""
    )
    return db


def plain(value):
    """Returns a value as Go writes it in JSON, and without the fields that are null."""
    if isinstance(value, dict):
        return {name: plain(field) for name, field in value.items() if field is not None}
    if isinstance(value, list):
        return [plain(element) for element in value]
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, datetime):
        return value.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")
    return value


def position(row):
    return row["flotilla"]["partition"], row["flotilla"]["offset"]


def compare(what, result, want):
    got = sorted(map(plain, result.to_pylist()), key=position)
    for row in got:
        if row["flotilla"].get("error"):
            row["flotilla"]["error"] = True  # its text is the broker's choice
    if not want:
        sys.exit(f"{what}: no record matches, so the query proves nothing")
    if got != want:
        row, record = next(pair for pair in zip(got + [None], want + [None]) if pair[0] != pair[1])
        sys.exit(
            f"{what}: {len(got)} rows for {len(want)} records. The first difference is:\n"
            f"  row:    {json.dumps(row, sort_keys=True)}\n  record: {json.dumps(record, sort_keys=True)}"
        )


def check(args):
    with open(args.expected, encoding="utf-8") as file:
        records = sorted(plain(json.load(file)), key=position)
    table, db = open_pyiceberg(args), open_duckdb(args)
    for expression, sql, matches in (EVERYTHING, RECENT, DEPARTED, LATE):
        want = list(filter(matches, records))
        compare(f"PyIceberg, where {expression}", table.scan(expression).to_arrow(), want)
        query = f"SELECT * FROM lake.{NAMESPACE}.{args.table} WHERE {sql}"
        compare(f"DuckDB, where {sql}", db.execute(query).to_arrow_table(), want)
    if args.spark:
        compare("Spark", pyarrow.parquet.read_table(args.spark), records)
    # The files that PyIceberg writes have no bounds for nested columns.
    pruning = (DEPARTED if table.spec().is_unpartitioned() else RECENT)[0]
    files, needed = len(data_files(table)), len(data_files(table, pruning))
    if needed >= files:
        sys.exit(f"the filter {pruning} prunes none of the {files} files")
    engines = "Spark, PyIceberg and DuckDB" if args.spark else "PyIceberg and DuckDB"
    print(f"{engines} return all {len(records)} rows. A filter needs {needed} of {files} files.")


def data_files(table, expression="true"):
    return {task.file.file_path for task in table.scan(expression).plan_files()}


def rewrite(args):
    table = open_pyiceberg(args)
    before, rows = data_files(table), table.scan().to_arrow()
    table.overwrite(rows)
    old = [snapshot.snapshot_id for snapshot in table.snapshots() if snapshot != table.current_snapshot()]
    table.maintenance.expire_snapshots().by_ids(old).commit()
    table.refresh()
    after = data_files(table)
    if not before or before & after or len(table.snapshots()) != 1:
        sys.exit(f"{len(before & after)} of {len(before)} files and {len(table.snapshots())} snapshots remain")
    print(f"PyIceberg has rewritten {len(rows)} rows from {len(before)} files into {len(after)},", end=" ")
    print(f"and has expired {len(old)} snapshots.")


def read_with_each_engine(args: argparse.Namespace) -> Iterator[tuple[str, pyarrow.Table]]:
    yield "Spark", pyarrow.parquet.read_table(args.spark)
    yield "PyIceberg", open_pyiceberg(args).scan().to_arrow()
    yield "DuckDB", open_duckdb(args).execute(f"SELECT * FROM lake.{NAMESPACE}.{args.table}").to_arrow_table()


def microseconds(text: str) -> int:
    return (datetime.combine(date.min, time.fromisoformat(text)) - datetime.min) // timedelta(microseconds=1)


def without_trailing_zeros(number: str) -> str:
    """Debezium drops them from a numeric that has no declared scale."""
    return number.rstrip("0").removesuffix(".") if "." in number else number


# Each type of PostgreSQL has the type of its column in Arrow, and a parser for its values in JSON.
SQL_TYPES = {
    "bigint": ("int64", int),
    "boolean": ("bool", bool),
    "bytea": ("binary", lambda text: bytes.fromhex(text[2:])),
    "date": ("date32[day]", date.fromisoformat),
    "double precision": ("double", float),
    "integer": ("int32", int),
    "numeric": ("string", without_trailing_zeros),
    "numeric(5,2)": ("decimal128(5, 2)", Decimal),
    "numeric(12,2)": ("decimal128(12, 2)", Decimal),
    "numeric(38,10)": ("decimal128(38, 10)", Decimal),
    "text": ("string", str),
    "time without time zone": ("int64", microseconds),
    "timestamp with time zone": ("timestamp[us, tz=UTC]", datetime.fromisoformat),
    "timestamp without time zone": ("timestamp[us]", datetime.fromisoformat),
    "uuid": ("string", str),
}


def check_integers(args: argparse.Namespace) -> None:
    """Spark with Iceberg 1.10 fails on a widened column that is annotated as INT(32). Iceberg 1.12 tolerates that."""
    for path in data_files(open_pyiceberg(args)):
        for column in pyarrow.parquet.ParquetFile(path.removeprefix("file://")).schema:
            if column.logical_type.type == "INT":
                sys.exit(f"{path} annotates {column.path} as {column.logical_type}, unlike Iceberg's specification")


def match(args: argparse.Namespace) -> None:
    """Compares the table with lines of JSON. The first has the columns' SQL types, and the rest are rows, by id."""
    with open(args.expected, encoding="utf-8") as file:
        columns, *rows = (json.loads(line, parse_float=str, parse_int=str) for line in file)
    types = {name: SQL_TYPES[kind][0] for name, kind in columns.items()}
    parsers = {name: SQL_TYPES[kind][1] for name, kind in columns.items()}
    want = [{name: None if text is None else parsers[name](text) for name, text in row.items()} for row in rows]
    for engine, result in read_with_each_engine(args):
        errors = result.flatten()["flotilla.error"].drop_null()
        if len(errors) > 0:
            sys.exit(f"{engine}: {len(errors)} error rows, such as: {errors[0]}")
        fields = [field for field in result.schema if not field.name.startswith("flotilla")]
        found = {field.name: str(field.type).removeprefix("large_") for field in fields}
        if found != types:
            sys.exit(f"{engine}: the columns are\n  {found}, and not\n  {types}")
        got = result.select(list(types)).sort_by("id").to_pylist()
        if got != want:
            row, expected = next(pair for pair in zip(got + [None], want + [None]) if pair[0] != pair[1])
            sys.exit(f"{engine}: {len(got)} of {len(want)} rows. The first difference is\n  {row}, for\n  {expected}")
    check_integers(args)
    print(f"Spark, PyIceberg and DuckDB return exactly the {len(want)} rows and {len(types)} columns of {args.table}.")


def typed(value: pyarrow.Scalar) -> object:
    """Returns a value for JSON, with each primitive as TYPE:TEXT. Dates and timestamps are microseconds since 1970."""
    if not value.is_valid:
        return None
    if isinstance(value, pyarrow.StructScalar):
        return {name: typed(field) for name, field in value.items()}
    if isinstance(value, pyarrow.ListScalar):  # also a map, whose elements have a key and a value
        return [typed(element) for element in value.values]
    if isinstance(value, pyarrow.Date32Scalar):
        return f"date:{value.value * 86_400_000_000}"
    if isinstance(value, pyarrow.TimestampScalar):
        return f"{'timestamptz' if value.type.tz else 'timestamp'}:{value.value}"
    primitive = value.as_py()
    if isinstance(primitive, bytes):
        return f"bytes:{primitive.hex()}"
    if isinstance(primitive, bool):
        return f"bool:{primitive:d}"
    names = {str: "text", int: "int", float: "float", Decimal: "decimal"}
    return f"{names[type(primitive)]}:{primitive}"


def serve(args: argparse.Namespace) -> None:
    """Answers each name of a table on the standard input with a line of JSON."""
    catalog = RestCatalog("lake", uri=args.catalog)
    for name in sys.stdin:
        try:
            rows = catalog.load_table((NAMESPACE, name.strip())).scan().to_arrow()
            answer = {"rows": [typed(row) for batch in rows.to_batches() for row in batch.to_struct_array()]}
        except Exception as error:  # it fails one seed, and the others go on
            answer = {"error": repr(error)}
        print(json.dumps(answer), flush=True)


def main():
    actions = {"check": check, "match": match, "rewrite": rewrite, "serve": serve}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=actions)
    parser.add_argument("--catalog", required=True, help="the URL of the REST catalog")
    parser.add_argument("--store", help="the URL of the S3 server; empty: the files are in a directory")
    parser.add_argument("--expected", help="a JSON file with the rows that check or match expects")
    parser.add_argument("--table", default="flights", help="the name of the table")
    parser.add_argument("--spark", help="a directory of Parquet files with the rows that Spark has read")
    args = parser.parse_args()
    actions[args.action](args)


if __name__ == "__main__":
    main()
