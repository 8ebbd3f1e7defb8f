"""A trace as a sequence diagram."""

from superlearner.otp import Runtime
from superlearner.otp.tracing import Messages
from superlearner.views.controls.sample_app import shop
from superlearner.views.text.sequence_diagram import diagram


def test_trace_shows_calls_and_exits():
    with Runtime(shop()) as rt:
        pid, trace = rt.process("counter").pid, rt.start_trace()
        rt.call("counter", "increment")
        rt.kill("counter")
        rt.call("counter", "value")  # by then its supervisor knows
        taken = Messages(rt.stop_trace(trace).events, {pid: "counter"})
    bundle = taken._repr_mimebundle_()
    assert "outside → counter  call 'increment'" in bundle["text/plain"]
    assert "counter → outside  reply 1" in bundle["text/plain"]
    assert "var(--jp-error-color1" in bundle["text/html"]  # the cross where it died


def test_a_trace_of_a_runtime_knows_the_names():
    with Runtime(shop()) as rt:
        assert "counter" in rt.trace(0.001).names.values()


def test_a_trace_without_messages_says_so():
    assert "No messages were sent." in diagram([], {})
