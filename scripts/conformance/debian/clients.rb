# Argument: CLIENT. conformance_test.go describes the environment and the output.
host, port, ca, login, secret, name, body = ENV.values_at(*%w[HOST PORT CA LOGIN SECRET NAME BODY])

case ARGV[0]
when "bunny"
  require "bunny"
  connection = Bunny.new(host: host, port: port.to_i, user: login, password: secret, tls: true,
                         tls_ca_certificates: [ca], verify_peer: true).start
  queue = connection.create_channel.queue(name, durable: true)
  queue.publish(body)
  received = Queue.new
  queue.subscribe { |_, _, payload| received << payload }
  puts received.pop
  connection.close
when "ruby-stomp"
  require "stomp"
  broker = { host: host, port: port.to_i, login: login, passcode: secret, ssl: Stomp::SSLParams.new(ts_files: ca) }
  client = Stomp::Client.new(hosts: [broker], reliable: false)
  abort client.connection_frame.to_s if client.connection_frame.command == "ERROR" # the library does not check this
  client.publish("/queue/#{name}", body)
  received = Queue.new
  client.subscribe("/queue/#{name}") { |message| received << message.body }
  puts received.pop
  client.close
end
