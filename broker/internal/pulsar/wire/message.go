package wire

// Property is a pair of strings.
type Property struct {
	Key   string `pb:"1!"`
	Value []byte `pb:"2!"`
}

// MessageID names an entry, or messages in it.
type MessageID struct {
	Ledger    int64   `pb:"1!"`
	Entry     int64   `pb:"2!"`
	Partition *int32  `pb:"3"`
	Index     *int32  `pb:"4"`
	AckSet    []int64 `pb:"5"`
}

// Schema describes the payloads of a topic.
type Schema struct {
	Name       string     `pb:"1!"`
	Data       []byte     `pb:"3!"`
	Type       int32      `pb:"4!"`
	Properties []Property `pb:"5"`
}

// EncryptionKey is a data key, encrypted for one recipient.
type EncryptionKey struct {
	Name     string     `pb:"1!"`
	Value    []byte     `pb:"2!"`
	Metadata []Property `pb:"3"`
}

// Metadata describes a message, a batch or a chunk.
type Metadata struct {
	Producer            string          `pb:"1!"`
	Sequence            int64           `pb:"2!"`
	PublishTime         int64           `pb:"3!"`
	Properties          []Property      `pb:"4"`
	ReplicatedFrom      string          `pb:"5"`
	Key                 []byte          `pb:"6"`
	Compression         Compression     `pb:"8"`
	UncompressedSize    uint32          `pb:"9"`
	BatchSize           *int32          `pb:"11"`
	EventTime           uint64          `pb:"12"`
	EncryptionKeys      []EncryptionKey `pb:"13"`
	EncryptionAlgorithm string          `pb:"14"`
	EncryptionParameter []byte          `pb:"15"`
	SchemaVersion       []byte          `pb:"16"`
	Base64Key           bool            `pb:"17"`
	OrderingKey         []byte          `pb:"18"`
	DeliverAt           int64           `pb:"19"`
	Marker              int32           `pb:"20"`
	Transaction         *uint64         `pb:"22"`
	HighestSequence     int64           `pb:"24"`
	NullValue           bool            `pb:"25"`
	UUID                string          `pb:"26"`
	Chunks              int32           `pb:"27"`
	ChunkedSize         int32           `pb:"28"`
	Chunk               *int32          `pb:"29"`
	NullKey             bool            `pb:"30"`
}
