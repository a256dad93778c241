//! The driver of rskafka, which has neither groups nor transactions. ../../../doc.go describes the protocol.
use rskafka::chrono::DateTime;
use rskafka::client::partition::{Compression, OffsetAt, UnknownTopicHandling};
use rskafka::client::ClientBuilder;
use rskafka::record::{Record, RecordAndOffset};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const PATIENCE: Duration = Duration::from_secs(60);

fn parse(text: &str) -> Result<Record> {
    let fields: Vec<&str> = text.split('|').collect();
    let bytes = |field: &str| (field != "~").then(|| field.into());
    let headers = fields[5].split(',').filter_map(|header| header.split_once(':'));
    Ok(Record {
        timestamp: DateTime::from_timestamp_millis(fields[2].parse()?).ok_or("invalid timestamp")?,
        key: bytes(fields[3]),
        value: bytes(fields[4]),
        headers: headers.map(|(name, value)| (name.into(), value.into())).collect(),
    })
}

fn show(RecordAndOffset { record, offset }: RecordAndOffset) -> String {
    let text = |bytes: Option<Vec<u8>>| bytes.map_or("~".into(), |b| String::from_utf8_lossy(&b).into_owned());
    let headers: Vec<_> = record.headers.into_iter().map(|(name, value)| name + ":" + &text(Some(value))).collect();
    let timestamp = record.timestamp.timestamp_millis();
    format!("0|{offset}|{timestamp}|{}|{}|{}", text(record.key), text(record.value), headers.join(","))
}

fn compression(codec: &str) -> Compression {
    match codec {
        "gzip" => Compression::Gzip,
        "snappy" => Compression::Snappy,
        "lz4" => Compression::Lz4,
        "zstd" => Compression::Zstd,
        _ => Compression::NoCompression,
    }
}

async fn answer(brokers: &str, words: &[&str]) -> Result<Vec<String>> {
    let client = ClientBuilder::new(brokers.split(',').map(String::from).collect()).build().await?;
    let partition = client.partition_client(words[2], 0, UnknownTopicHandling::Retry).await?;
    match words {
        [_, "write", _, codec, "plain", records @ ..] => {
            let records = records.iter().map(|text| parse(text)).collect::<Result<_>>()?;
            Ok(partition.produce(records, compression(codec)).await?.iter().map(i64::to_string).collect())
        }
        [_, "read", _, from, count] => {
            let (mut next, count, mut records) = (from.parse()?, count.parse()?, vec![]);
            while records.len() < count {
                for record in partition.fetch_records(next, 1..1_000_000, 100).await?.0 {
                    next = record.offset + 1;
                    records.push(show(record));
                }
            }
            records.truncate(count);
            Ok(records)
        }
        [_, "bounds", _] => Ok(vec![
            partition.get_offset(OffsetAt::Earliest).await?.to_string(),
            partition.get_offset(OffsetAt::Latest).await?.to_string(),
        ]),
        _ => Err("unknown request".into()),
    }
}

fn serve(stream: TcpStream) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut lines = BufReader::new(&stream).lines();
    let brokers = lines.next().ok_or("no brokers")??;
    for line in lines {
        let line = line?;
        let words: Vec<&str> = line.split('\t').collect();
        let result = runtime.block_on(async { tokio::time::timeout(PATIENCE, answer(&brokers, &words)).await? });
        let text = result.map_or_else(|error| format!("error {error:?}"), |words| words.join("\t"));
        (&stream).write_all((text + "\n").as_bytes())?;
    }
    Ok(())
}

fn main() -> Result<()> {
    let port: u16 = std::env::args().nth(1).ok_or("usage: driver PORT")?.parse()?;
    for stream in TcpListener::bind(("127.0.0.1", port))?.incoming() {
        let stream = stream?;
        std::thread::spawn(|| serve(stream).unwrap_or_else(|error| eprintln!("{error}")));
    }
    Ok(())
}
