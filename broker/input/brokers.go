package input

import (
	"fmt"
	"strconv"
	"strings"
)

// BrokerID reads the ID of one broker. It refuses a negative number, which requests use for all brokers or for none.
func BrokerID(text string) (int32, error) {
	id, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	if err != nil || id < 0 {
		return 0, fmt.Errorf("%q is not a broker ID: use a number, 0 or greater", text)
	}
	return int32(id), nil
}

// BrokerIDs reads IDs with commas between them.
func BrokerIDs(list string) (ids []int32, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		id, err := BrokerID(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}
