package stall

// pushPaths are those of the protocols in which the broker sends messages to a subscriber.
var pushPaths []path
