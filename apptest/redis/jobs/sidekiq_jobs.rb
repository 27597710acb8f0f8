# An application of Sidekiq, whose job reports to the test. As a program it enqueues the jobs whose numbers it is given.
require "net/http"
require "sidekiq"

class Work
  include Sidekiq::Worker

  def perform(number) = Net::HTTP.get(URI("#{ENV.fetch("REPORT_URL")}/#{number}"))
end

ARGV.each { |number| Work.perform_async(Integer(number)) } if $PROGRAM_NAME == __FILE__
