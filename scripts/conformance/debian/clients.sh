# Arguments: CLIENT [VARIANT]. conformance_test.go describes the environment and the output.
set -euo pipefail

# call METHOD PATH [OPTION...] makes an HTTP request.
call() {
	curl --disable --silent --show-error --fail --cacert "$CA" "${login[@]}" -H 'Content-Type: application/json' \
		-X "$1" "https://$HOST:$PORT$2" "${@:3}"
}

login=(--user "$LOGIN:$SECRET")
case $1 in
kcat)
	login=(-b "$HOST:$PORT" -X security.protocol=SASL_SSL -X "ssl.ca.location=$CA" -X "sasl.mechanism=$2"
		-X "sasl.username=$LOGIN" -X "sasl.password=$SECRET")
	kcat "${login[@]}" -P -t "$NAME" <<<"$BODY"
	kcat "${login[@]}" -C -t "$NAME" -c 1
	;;
amqp-tools)
	login=(--url "amqps://$LOGIN:$SECRET@$HOST:$PORT" --cacert "$CA")
	amqp-declare-queue "${login[@]}" --durable --queue "$NAME"
	amqp-publish "${login[@]}" --routing-key "$NAME" --body "$BODY"
	amqp-consume "${login[@]}" --queue "$NAME" --count 1 cat
	;;
mosquitto)
	login=(-h "$HOST" -p "$PORT" --cafile "$CA" -u "$LOGIN" -P "$SECRET" -V "$2")
	mosquitto_pub "${login[@]}" -q 1 -t "$NAME" --retain -m "$BODY"
	mosquitto_sub "${login[@]}" -q 1 -t "$NAME" -C 1 -W 60
	;;
curl-http)
	call POST /v1/topics -d "{\"name\": \"$NAME\", \"partitions\": 1}" >&2
	call POST "/v1/topics/$NAME/records" -d "{\"value\": \"$BODY\"}" >&2
	call GET "/v1/topics/$NAME/records"
	;;
curl-rabbitmq)
	call PUT "/api/queues/%2F/$NAME" -d '{"durable": true}' >&2
	call POST /api/exchanges/%2F/amq.default/publish \
		-d "{\"routing_key\": \"$NAME\", \"properties\": {}, \"payload\": \"$BODY\", \"payload_encoding\": \"string\"}" >&2
	call POST "/api/queues/%2F/$NAME/get" -d '{"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}'
	;;
curl-registry)
	schema='{\"type\": \"enum\", \"name\": \"E\", \"symbols\": [\"'$BODY'\"]}'
	call POST "/subjects/$NAME/versions" -d "{\"schema\": \"$schema\"}" >&2
	call GET "/subjects/$NAME/versions/1"
	;;
curl-pubsub)
	login=(--oauth2-bearer "$SECRET")
	topic=projects/test/topics/$NAME subscription=projects/test/subscriptions/$NAME
	call PUT "/v1/$topic" -d '{}' >&2
	call PUT "/v1/$subscription" -d "{\"topic\": \"$topic\"}" >&2
	call POST "/v1/$topic:publish" -d "{\"messages\": [{\"attributes\": {\"body\": \"$BODY\"}}]}" >&2
	call POST "/v1/$subscription:pull" -d '{"maxMessages": 1}'
	;;
esac
