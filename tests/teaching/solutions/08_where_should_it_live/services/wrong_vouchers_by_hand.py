# Gives the cards a rule, but only places the vouchers by hand, which a failover undoes.
def open_services(start):
    for name in ("cards", "cards-standby"):
        start(Payments, name, labels={"job": "cards"}, anti_affinity={"job": "cards"})
    start(Payments, "vouchers", node="beta", labels={"job": "vouchers"})
    start(Payments, "vouchers-standby", node="gamma", labels={"job": "vouchers"})
    return "open"
