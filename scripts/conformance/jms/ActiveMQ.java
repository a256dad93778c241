import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/**
 * Runs ActiveMQ with KahaDB until standard input closes. Arguments: directory, AMQP address, OpenWire address, and when
 * to sync the journal ("always" or "never").
 */
public class ActiveMQ {
  public static void main(String[] args) throws Exception {
    BrokerService broker = new BrokerService();
    broker.setDataDirectory(args[0]);
    broker.setUseJmx(false);
    broker.setSchedulerSupport(true);
    PolicyEntry prioritized = new PolicyEntry();
    prioritized.setPrioritizedMessages(true);
    PolicyMap policies = new PolicyMap();
    policies.put(new ActiveMQQueue("priority.>"), prioritized);
    broker.setDestinationPolicy(policies);
    ((KahaDBPersistenceAdapter) broker.getPersistenceAdapter()).setJournalDiskSyncStrategy(args[3]);
    broker.addConnector("amqp://" + args[1]);
    broker.addConnector("tcp://" + args[2]);
    broker.start();
    System.out.println("ready");
    System.in.readAllBytes();
    broker.stop();
    System.exit(0);
  }
}
