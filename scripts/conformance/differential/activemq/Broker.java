import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/**
 * Runs ActiveMQ until it is killed. Arguments: a directory, and the addresses for OpenWire, AMQP, STOMP, and AMQP
 * with the transformer that converts messages for the other protocols.
 *
 * <p>It has the settings that jms.md names as equal to Flotilla's behaviour: the scheduler is on, queues order by
 * priority, expiry is prompt, and selectors see the whole queue.
 */
public class Broker {
  static PolicyEntry policy(long expiryPeriodMs) {
    PolicyEntry policy = new PolicyEntry();
    policy.setPrioritizedMessages(true);
    policy.setExpireMessagesPeriod(expiryPeriodMs);
    policy.setMaxPageSize(100_000);
    policy.setMaxBrowsePageSize(100_000);
    return policy;
  }

  public static void main(String[] args) throws Exception {
    BrokerService broker = new BrokerService();
    broker.setDataDirectory(args[0]);
    broker.setUseJmx(false);
    broker.setSchedulerSupport(true);
    PolicyMap policies = new PolicyMap();
    policies.setDefaultEntry(policy(200));
    policies.put(new ActiveMQQueue("ActiveMQ.DLQ"), policy(0));
    broker.setDestinationPolicy(policies);
    ((KahaDBPersistenceAdapter) broker.getPersistenceAdapter()).setJournalDiskSyncStrategy("never");
    broker.addConnector("tcp://" + args[1]);
    broker.addConnector("amqp://" + args[2]);
    broker.addConnector("stomp://" + args[3]);
    broker.addConnector("amqp://" + args[4] + "?transport.transformer=jms");
    broker.start();
    System.out.println("ready");
    broker.waitUntilStopped();
  }
}
