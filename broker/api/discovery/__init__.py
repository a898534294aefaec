"""The APIs by which clients find versions, brokers, leaders and coordinators."""
