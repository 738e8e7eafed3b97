import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class PaymentsTest {
  @RegisterExtension final Pawl pawl = new Pawl();

  @Test
  void lostResponseRepeatsNoPayment() throws Exception {
    pawl.createTopic("payments", 1);
    try (var payments = new Payments(pawl.brokers())) {
      int fault = pawl.fault("lose-response", Map.of("api", "Produce", "topic", "payments", "count", 1));
      payments.publish("first");
      assertEquals(1, pawl.hits(fault));

      pawl.heal();
      assertEquals(1, payments.publish("second"), "records before the second payment");
    }
  }
}
